starting-on-busy-machine = 警告：这台机器正忙。其他任务占用了 { $percent }% 的处理器，测得的速率会偏低。

preview-title = 以下是每秒订单数。接下来测量延迟，然后是中断时长和安全性。
preview-service = 在 flashlock 服务中
preview-own-code = 在你自己的代码中
preview-unbatched = 逐单提交
preview-batched = 批量

progress-locks-starting = 启动进程
progress-locks-sell-out = 锁：售罄试验
progress-locks-throughput = 锁：吞吐量
progress-locks-pause = 锁：持有者暂停
progress-locks-failover = 锁：故障转移
progress-locks-crash = 杀死进程
progress-steady = { $rate }/秒下的延迟
progress-delayed = { $stage }（加网络延迟）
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
