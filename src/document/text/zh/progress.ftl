# 运行进度，输出到标准错误。

progress-line = { $stage }：{ $done }/{ $steps }，用时 { $seconds } 秒，{ $state }
progress-running = 进行中
progress-time-left = 约剩 { $seconds } 秒
progress-done = 完成
progress-time-limit = 已到时间上限
progress-stopped = 已停止
progress-defect = 发现缺陷 { $name }。
progress-suspended = 运行曾被挂起，因此重做本次试验。
progress-journals-deleted = 已删除日志，只保留报告。
progress-journals-kept = 日志可解释本次结果，因此予以保留。

progress-delayed = { $stage }（加网络延迟）
progress-walking = 正在随机游走（--seed { $seed }）
progress-trials = 试验
progress-lock-checks = 锁检查
progress-faults = 故障场景
progress-own-sale = 你的销售
progress-spike = 瞬时高峰
progress-refusals = 拒绝速率区组
progress-repeating = 重复运行最优的两个方案
progress-flow = 完整流程
progress-starting = 启动
progress-pauses = 进程暂停
progress-sell-out = 售罄试验
progress-saturation = 饱和
progress-latency = 延迟
progress-throughput = 吞吐量区组
