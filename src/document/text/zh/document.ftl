accepted-absent = 已接受但本次未发现：{ $names }。

column-result = 结果
chapter-findings = 发现的问题

chapter-summary = 摘要
chapter-method = 方法与局限

separator-list = ，
separator-clauses = ；
separator-sentences = {""}

damaged-lines = 历史记录中有 { $count } 行已损坏，可能掩盖了发现。

qualified = { $name }（{ $qualifier }）

abbreviated = { $shown } 及另外 { $count } 项

outcome-held = 通过：除对照组和故障场景中的预期结果外，没有违反任何不变量。
outcome-violated = 失败：有策略在负载下违反了不变量，或有故障场景的结果不符合预期。
outcome-unknown = 无法判定：部分结果缺失或无法检查。
outcome-not-valid = 无效：对照组并非每次都超卖，该负载可能无法暴露竞态条件。

summary-locks = 分布式锁
summary-omitted = 已省略 { $count } 行，使用 --verbose 查看全部结果。
summary-path = 完整报告：{ $path }
appendix = report.html 中还有以下表格，其数据见 report.json：{ $titles }。

citation = 引用：flashlock，{ $version }。机器：{ $machine }。命令：{ $command }
citation-cores = { $count } 核
citation-no-version = 版本未记录
citation-unknown = 未记录

setup-version = 版本 { $version }

chart-unsafe = 不安全
chart-no-lock = 不用分布式锁
chart-p99 = p99（毫秒）

decision-throughput = 单/秒

timeline-time = 毫秒
timeline-victim = 进程 A（被打断）
timeline-rival = 进程 B
timeline-acquire = 加锁
timeline-acquire-token = 加锁，令牌 #{ $token }
timeline-release = 释放锁
timeline-expiry = 租约过期
timeline-fault-start = 故障开始
timeline-fault-end = 故障结束
timeline-read = 读到库存 { $stock }
timeline-write = 写库存 { $before } → { $after }
timeline-accepted = ✗ 过期写入被接受：{ $before } → { $after }
timeline-rejected = ✓ 过期写入被拒绝
timeline-legend = 竖条为持锁者视角下的租约。时间轴不按比例。
timeline-inferred = 未标时间的步骤由日志推断得出。令牌按大小顺序编号。

progress-line = { $stage }：{ $done }/{ $steps }，用时 { $seconds } 秒，{ $state }
progress-running = 进行中
progress-time-left = 约剩 { $seconds } 秒
progress-done = 完成
progress-time-limit = 已到时间上限
