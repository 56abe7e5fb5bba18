### Messages that are looked up by id. A test keeps the English texts of strategies, invariants,
### metrics and fault scenarios equal to those in their definitions.

## Use cases, by strategy

use-case-db-conditional-update = 大多数售卖：无需其他运维，也不易出错
use-case-db-for-update = 一条 UPDATE 无法表达的检查
use-case-db-version = 同时争抢者不多的库存
use-case-db-advisory = 跨表加锁且不增加服务器
use-case-redis-lua = 最大的人群，以及先应答后下单（异步）
use-case-redis-watch = 与 redis-lua 作对比
use-case-redis-set-nx = 临界区内要调用其他系统
use-case-redlock = 锁必须在单台 Redis 故障后仍有效
use-case-rslock = 用来与 redlock 对比
use-case-zookeeper = 已在运维 ZooKeeper 的场合
use-case-etcd = 已在运维 etcd 的场合
use-case-db-unique-insert = 不想增加服务器的锁
use-case-no-lock = 用来说明其他方案的意义

## Durability classes

durability-fsync = 落盘
durability-second = 最多丢一秒
durability-memory = 仅内存
durability-unknown = 未知

## Fields of plan.json and environment.json. Other fields appear under their own names.

field-blocks = 区组
field-database = 数据库
field-fsync = 落盘

## Column headings, by metric

metric-selling_rate_per_s = 售罄前单/秒
metric-time_to_sell_out_s = 售罄用时（秒）
metric-accepted_per_s = 受理/秒
metric-answers_per_s_after = 售罄后拒绝/秒
metric-fairness = 等待公平性
metric-look_p50_ms = 商品页 p50 毫秒
metric-offered_per_s = 买家/秒
metric-booked_p50_ms = 已下单 p50 毫秒
metric-booked_p90_ms = p90 毫秒
metric-booked_p99_ms = p99 毫秒
metric-service_p50_ms = 不含排队 p50 毫秒
metric-service_p99_ms = 不含排队 p99 毫秒
metric-accepted_p50_ms = 已受理 p50 毫秒
metric-refused_p50_ms = 被拒绝 p50 毫秒
metric-late_p99_ms = 发送延迟 p99 毫秒
metric-cpu_us = CPU µs 合计
metric-service_cpu_us = 服务
metric-database_cpu_us = 数据库
metric-lock_server_cpu_us = 锁服务器
metric-lock_server_commands = 其命令数
metric-log_bytes = 日志字节
metric-log_syncs = 落盘次数
metric-refusal_cpu_us = 每次拒绝 CPU µs
metric-busy = 繁忙
metric-unknown = 未知
metric-unexpected = 不符合约定
metric-buyers_cores = 买家占用核数

## Invariants

invariant-S1 = 售出不超过库存
invariant-S2 = 库存与订单一致
invariant-S3 = 每个用户一个有效订单
invariant-S4 = 已确认的订单确实存在
invariant-S5 = 被拒绝或从未请求者没有订单
invariant-S6 = 订单每次变化对应一个事件
invariant-S7 = 售罄即真售罄
invariant-L3 = 后来的持锁者令牌更大
invariant-L4 = 新令牌写入后不再有旧令牌写入
invariant-L7 = 请求锁者按时得到答复
invariant-A1 = 所有应答符合约定

## Violations, by invariant. A `-special` message covers a special case and is tried first.

finding-S1 = 同时售出 { $sold } 件，总共只有 { $total } 件
finding-S1-special = 同时售出 { $sold } 件，总共只有 { $total } 件：{ $writer } 写成剩余 { $after } 件（原有 { $before } 件），如同 { $buyers } 未曾购买
finding-S2 = { $available } 件剩余（共 { $total } 件），而有效订单占 { $sold } 件
finding-S2-special = { $available } 件剩余（共 { $total } 件），而有效订单占 { $sold } 件；闸门剩余 { $gate } 件，另有 { $reserved } 单未入库
finding-S3 = { $users } 有多个有效订单
finding-S4 = { $users } 得到的订单不存在、不属于他们或与要求不符
finding-S5 = { $users } 仍然有订单
finding-S6 = { $users } 的订单事件数不符
finding-S7 = { $count } 人在售罄答复之后仍买到，剩余 { $available } 件
finding-S7-special = 一件未售出，剩余 { $available } 件
finding-L3 = { $count } 个持锁者的令牌不大于之前的
finding-L4 = { $count } 次写入的令牌比之前的更旧
finding-L7 = { $count } 个请求到期仍无答复
finding-A1 = { $count } 个应答不符合约定

## The reason for each fault scenario's expected result. A scenario uses the longest key that is a
## prefix of scenario-FAULT-GUARD-POINT-STRATEGY.

scenario-clock_step = 写回了先前读到的值
scenario-clock_step-none-write-zookeeper = 会话按流逝的时间结束，不看挂钟
scenario-clock_step-fence = 库存已被他人占用
scenario-clock_step-fence-write-zookeeper = 会话按流逝的时间结束，不看挂钟
scenario-clock_step-lease = 自身时钟正确，而服务器时钟有误

scenario-clock_step_minority = 还剩四票

scenario-clock_step_service = 租约按流逝的时间计算

scenario-db_restart = 什么也没有写入
scenario-db_restart-none-write-redis-lua = 占位保留，直到下单
scenario-db_restart-none-write-redis-watch = 占位保留，直到下单

scenario-db_slow = 照常售卖，但较慢

scenario-evict = 自身时钟正确，而服务器已遗忘
scenario-evict-none = 由数据库决定
scenario-evict-none-write-redis-set-nx = 自身时钟正确，而服务器已遗忘
scenario-evict-none-write-redlock = 还剩四票
scenario-evict-fence = 库存已被他人占用
scenario-evict-fence-write-redlock = 还剩四票

scenario-holder_kill = 他人等待其租约结束
scenario-holder_kill-fence-committed = 订单已在，对同一键如实答复
scenario-holder_kill-none = 订单已在，对同一键如实答复
scenario-holder_kill-none-write = 他人等待其租约结束
scenario-holder_kill-none-write-redis-lua = 占位保留，直到他人代为下单
scenario-holder_kill-none-write-redis-watch = 占位保留，直到他人代为下单
scenario-holder_kill-none-write-db-conditional-update = 行锁随连接释放
scenario-holder_kill-none-write-db-version = 行锁随连接释放
scenario-holder_kill-none-write-db-for-update = 行锁随连接释放
scenario-holder_kill-none-write-db-advisory = 行锁随连接释放

scenario-holder_pause = 写回了先前读到的值
scenario-holder_pause-none-write-redis-lua = 按现有库存扣减
scenario-holder_pause-none-write-redis-watch = 按现有库存扣减
scenario-holder_pause-none-write-db-conditional-update = 按现有库存扣减
scenario-holder_pause-none-write-db-version = 该行版本已变
scenario-holder_pause-none-write-db-for-update = 该行已加锁
scenario-holder_pause-none-write-db-advisory = 锁由数据库持有
scenario-holder_pause-none-read-db-for-update = 该行已加锁
scenario-holder_pause-none-read-db-version = 该行版本已变
scenario-holder_pause-none-commit = 已发出的 COMMIT 无法撤回，而等待该行者早已读过库存
scenario-holder_pause-none-commit-db-conditional-update = 按现有库存扣减
scenario-holder_pause-none-commit-redis-lua = 按现有库存扣减
scenario-holder_pause-none-commit-redis-watch = 按现有库存扣减
scenario-holder_pause-none-commit-db-version = 等待者发现版本已变
scenario-holder_pause-none-commit-db-for-update = 该行已加锁
scenario-holder_pause-none-commit-db-advisory = 锁由数据库持有
scenario-holder_pause-none-close = 按先前读到的值归还一件
scenario-holder_pause-lease = COMMIT 前核对时钟，于是回滚
scenario-holder_pause-lease-read = 写入前核对时钟
scenario-holder_pause-lease-commit = 已发出的 COMMIT 无法撤回，而等待该行者早已读过库存
scenario-holder_pause-fence = 库存已被他人占用
scenario-holder_pause-fence-read = 库存此后已被他人占用
scenario-holder_pause-fence-commit = 等待者之后才读库存

scenario-long_pause = 他人已代为下单，买家得到的就是这一单

scenario-lock_blackhole = 写回了先前读到的值
scenario-lock_blackhole-lease = COMMIT 前核对时钟，于是回滚
scenario-lock_blackhole-fence = 库存已被他人占用

scenario-long_work = 租约已续
scenario-long_work-none-write-rslock = 它从不续租
scenario-long_work-fence-write-rslock = 它从不续租，而库存已被他人占用

scenario-long_work_unrenewed = 写回了先前读到的值
scenario-long_work_unrenewed-lease = COMMIT 前核对时钟，于是回滚
scenario-long_work_unrenewed-fence = 库存已被他人占用

scenario-node_hang = 其余四台授予了锁
scenario-node_hang-fence-look-redis-set-nx = 无人能取得锁
scenario-node_hang-none = 由数据库独自售卖
scenario-node_hang-none-look = 其余四台授予了锁

scenario-release_before_commit = 写回了先前读到的值
scenario-release_before_commit-lease = 其租约尚未结束
scenario-release_before_commit-fence = 库存已被他人占用

scenario-read_before_lock = 写回了先前读到的值，且它是最新的持锁者
scenario-read_before_lock-lease = 写回了先前读到的值，且租约尚未结束

scenario-constant_token = 库存已被他人占用

scenario-redis_down = 由数据库独自售卖，闸门随后修复

scenario-redis_empty = 由数据库决定
scenario-redis_empty-none-write-redis-set-nx = 写回了先前读到的值
scenario-redis_empty-lease = 自身时钟正确，而服务器已遗忘
scenario-redis_empty-fence = 库存已被他人占用

scenario-redis_failover = 副本上有这把锁

scenario-redis_failover_stale = 写回了先前读到的值
scenario-redis_failover_stale-none-write-redis-lua = 由数据库决定，闸门随后修复
scenario-redis_failover_stale-lease = 自身时钟正确，而副本不知道这把锁
scenario-redis_failover_stale-fence = 库存已被他人占用

scenario-redis_kill_aof_tail = 还剩四票
scenario-redis_kill_aof_tail-none = 由数据库决定，闸门随后修复
scenario-redis_kill_aof_tail-none-write-redis-set-nx = 写回了先前读到的值
scenario-redis_kill_aof_tail-none-write-redlock = 还剩四票
scenario-redis_kill_aof_tail-lease = 自身时钟正确，而服务器已遗忘
scenario-redis_kill_aof_tail-fence = 库存已被他人占用
scenario-redis_kill_aof_tail-fence-write-redlock = 还剩四票

scenario-redlock_amnesia = 另一方也取得了多数
scenario-redlock_amnesia-lease = 自身时钟正确，而多数服务器已遗忘
scenario-redlock_amnesia-fence = 库存已被他人占用

scenario-redlock_minority = 五台中三台即多数
scenario-redlock_minority-fence-look = 五台中三台授予了锁

scenario-redlock_majority = 恢复之前无人能取得多数

scenario-renewal_fail_once = 下一次续租仍及时

scenario-reply_drop = 订单已在，对同一键如实答复
scenario-reply_drop-fence-grant = 可能已授予的锁先归还再重新请求
scenario-reply_drop-fence-grant-zookeeper = 可按名字找到其节点
scenario-reply_drop-fence-grant_of_three = 可能已授予的锁先归还再重新请求
scenario-reply_drop-fence-release = 会再次释放，或随租约结束
scenario-reply_drop-none-grant = 可能已授予的锁先归还再重新请求
scenario-reply_drop-none-grant_of_three = 可能已授予的锁先归还再重新请求
scenario-reply_drop-none-release = 会再次释放，或随租约结束
scenario-reply_drop-none-admit = 经由数据库买到，或由发现占位者代为下单

scenario-script_flush = 锁仍在，脚本已重新加载
scenario-script_flush-none-write-redis-lua = 闸门已修复，脚本已重新加载
scenario-script_flush-none-write-redis-watch = 闸门已修复，脚本已重新加载

scenario-zk_leader_kill = 会话不因领导者更换而结束；若有例外由防护令牌兜底
scenario-zk_leader_kill-lease = 会话不因领导者更换而结束

scenario-zk_node_deleted = 写回了先前读到的值
scenario-zk_node_deleted-lease = 一秒后续租时才得知
scenario-zk_node_deleted-fence = 库存已被他人占用
