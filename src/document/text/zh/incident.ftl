incident-title = flashlock 事故重现
incident-chapter = 故障与修复
incident-headline = 已重现并修复：{ $count } / { $total }
incident-symptom = 症状
incident-before = 修复前
incident-after = 修复后
incident-invariants = 全部不变量

incident-fixed = 已重现并修复
incident-not-reproduced = 未能重现
incident-fix-failed = 修复无效
incident-not-reproduced-note = 未修复时症状指标仍低于 { $threshold }，因此本次运行无法说明修复是否有效。可尝试增大 --clients。
incident-inconclusive-note = 日志缺失或不完整、进程意外退出、库存未及时售罄，或故障未得到确认。请在空闲的机器上重新运行。
incident-fix-failed-note = 修复后症状指标仍达到 { $threshold }，或违反了不变量。

incident-load = 负载：{ $facts }。
incident-duration = 持续 { $seconds } 秒
incident-stock = 库存 { $units } 件
incident-work = 每单处理 { $ms } 毫秒
incident-lease = 租约 { $ms } 毫秒

incident-oversold = 超卖件数
incident-page = 无关页面 p50（毫秒）
incident-attempts = 每单尝试次数
incident-timeouts = 超时的请求
incident-refusals = 被要求重试的请求
incident-orders = 订单数
incident-unconfirmed = 买家不知情的订单
incident-rate = 订单/秒

incident-decrement-failure = 每个请求先用 GET 读库存，再用 DECRBY 扣减。并发请求都看到了最后一件库存，而数据库不再校验。
incident-decrement-fix = 修复方法是用一个 Lua 脚本原子地完成检查和扣减。
incident-aof-failure = Redis 中的 Lua 脚本是唯一的库存校验。Redis 重启时丢失了 AOF 的最后一秒，于是把这些库存又卖了一遍。
incident-aof-fix = 修复方法是 redis-lua：数据库同样校验库存，并以数据库为准对账修正 Redis。
incident-lease-failure = Redis 锁内的处理时间超过了租约。下一个持锁者在上一个写入之前就读取了库存，导致更新丢失。
incident-lease-fix = 修复方法是用看门狗续租，并用 flashlock 的防护机制在续租失败时兜底。在你自己的代码中，请把条件留在 UPDATE 里。
incident-pool-failure = 等待 SELECT … FOR UPDATE 的请求占满了连接池。客户端超时后重试，其他活动的页面也随之卡住。
incident-pool-fix = 修复方法是保留行锁，但只放行处理得了的请求，并限制每个活动最多占用一半连接池。
incident-livelock-failure = 每个请求先读版本号，版本未变才写入。每成交一单，其余进行中的尝试全部失败，客户端随即重试。
incident-livelock-fix = 修复方法是 db-conditional-update，它的写入不依赖之前的读取。
