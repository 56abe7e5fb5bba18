# 锁的对比表，以及稳定负载下的延迟。

chapter-locks = 锁
locks-none = 没有任何锁得到确定的结果。
locks-one = { $lock } 每秒售出 { $rate } 单。
locks-range = 各锁的速率从每秒 { $low } 单（{ $slowest }）到 { $high } 单（{ $fastest }）。
locks-close = { $lock } 并不显著快于 { $others }。
locks-latency-range = 在每秒 { $rate } 位买家时，各锁的 p99 从 { $low } 毫秒（{ $best }）到 { $high } 毫秒（{ $worst }）。
locks-outage-range = 进程被杀死后，销售中断约一个租约：从 { $low } 秒（{ $best }）到 { $high } 秒（{ $worst }）。
locks-question = 各锁表现如何？
locks-passed = 所有行都通过了检查：没有超卖，也没有库重复授予锁。本次没有暂停持有者；这类故障由 flashlock verify 测试。
locks-outage = 中断（秒）
locks-lease = 租约（秒）
locks-checks = 检查
locks-backend = 后端
locks-saturated = 饱和时
locks-no-recovery = 未恢复
locks-violated = 违反：{ $invariants }
locks-requested-lease = { $seconds }，非默认值
locks-requested-lease-note = 若适配器不报告其库的默认租约，则使用本次对比所指定的租约。
locks-failed = { $lock } 无法判定：{ $reason }
locks-method = 每个锁保护的都是同一个普通事务：一次读取、一次条件更新、两次插入和提交。每个进程有自己的适配器，最多 { $owners } 位买家在库内等待，其余买家排队，排队时间也计算在内。单/秒是饱和速率，附 95% 区间。
locks-outage-note = 中断指进程在该事务中被杀死后，最长的无订单时间。它取决于租约，而租约是可配置的。
locks-differences = 哪些速率有差异
locks-differences-note = 若按区组配对的 t 检验显著，且领先至少 10%，则认为该行更快。该检验需要五个区组，且 A/A 运行通过。
locks-faster-than = 显著快于

steady-heading = 每秒 { $rate } 位买家时的延迟
steady-note = p50 和 p99 取自每行 { $count } 个订单，买家以每秒 { $rate } 位的速率随机到达。计时从计划的开始时刻算起，失败的调用按最慢计。
steady-intervals = 区间由各区组之间的差异得出。
steady-overloaded = 过载
steady-overloaded-note = 标为过载的行无法承受该速率；可用 --latency-rate 设置更低的速率。
steady-other-rate = 两次运行的到达速率不同，因此不比较延迟。可用 --latency-rate 固定该速率。
steady-failed = 失败
steady-late = 负载生成器落后于计划，使这些行的延迟偏高：{ $rows }。
