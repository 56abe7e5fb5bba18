### Messages that are looked up by id. A test keeps the English texts of invariants,
### metrics and fault scenarios equal to those in their definitions.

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

metric-selling_rate_per_s = 单/秒
metric-longest_gap_ms = 订单最长间隔（毫秒）
metric-failed_buyers_percent = 首次请求失败（%）
metric-time_to_sell_out_s = 售罄用时（秒）
metric-accepted_per_s = 受理/秒
metric-answers_per_s_after = 售罄响应/秒
metric-refusals_per_s = 拒绝/秒
metric-refusal_cores = 拒绝时占用的核数
metric-statements_per_winner = 每位抢到者的语句数
metric-statements_per_loser = 每位未抢到者的语句数
metric-loser_database_cpu_us = 每位未抢到者的数据库 CPU（微秒）
metric-fairness = 等待时间的 Jain 指数
metric-overtaken_buyers = 每场被插队人数
metric-look_p50_ms = 商品页 p50 毫秒
metric-offered_per_s = 买家/秒
metric-booked_p50_ms = 下单 p50 毫秒
metric-booked_p90_ms = 下单 p90 毫秒
metric-booked_p99_ms = 下单 p99 毫秒
metric-service_p50_ms = 不含排队 p50 毫秒
metric-service_p99_ms = 不含排队 p99 毫秒
metric-accepted_p50_ms = 已受理 p50 毫秒
metric-refused_p50_ms = 被拒绝 p50 毫秒
metric-late_p50_ms = 发送延迟 p50 毫秒
metric-late_p99_ms = 发送延迟 p99 毫秒
metric-steady_p50_ms = p50（毫秒）
metric-steady_p99_ms = p99（毫秒）
metric-steady_buyers = 买家数
metric-steady_failed_buyers = 调用失败的买家数
metric-steady_served_percent = 最后一位到达时已下单的比例（%）
metric-outage_ms = 崩溃后的中断（毫秒）
metric-confirmed_faults = 已确认的故障数
metric-second_holders = 锁被持有时的再次授予次数
metric-stale_tokens = 未递增的防护令牌数
metric-outage_min_ms = 最短中断（毫秒）
metric-outage_max_ms = 最长中断（毫秒）
metric-not_resumed = 未恢复的销售次数
metric-served_without_recovery_percent = 未恢复时下单成功的买家（%）
metric-last_failure_ms = 到最后一位失败买家的时间（毫秒）
metric-failed_calls = 放弃的调用数
metric-longest_wait_ms = 最长等待（毫秒）
metric-paid_per_s = 已支付单/秒
metric-delivery_p50_ms = 事件投递 p50 毫秒
metric-delivery_p90_ms = 事件投递 p90 毫秒
metric-cpu_us = CPU µs 合计
metric-service_cpu_us = 服务 CPU µs
metric-database_cpu_us = 数据库 CPU µs
metric-lock_server_cpu_us = 锁服务器 CPU µs
metric-lock_server_commands = 锁服务器命令数
metric-log_bytes = 日志字节
metric-log_syncs = 落盘次数
metric-refusal_cpu_us = 每次拒绝 CPU µs
metric-busy = 繁忙响应
metric-unknown = 结果未知
metric-unexpected = 无效响应
metric-buyers_cores = 压测客户端占用核数
metric-paid_units = 已付款件数
metric-unpaid_units = 未付款者占用的件数
metric-refunded_buyers = 付了款却没买到的买家
metric-accepted_p99_ms = 受理 p99（毫秒）
metric-units_sold = 售出件数
metric-winner_p50_ms = 抢到者 p50（毫秒）
metric-winner_p99_ms = 抢到者 p99（毫秒）
metric-loser_p50_ms = 未抢到者 p50（毫秒）
metric-loser_p99_ms = 未抢到者 p99（毫秒）
metric-undecided_buyers = 放弃的买家数
metric-retried_share = 503 占比
metric-statements_per_buyer = 每名买家的 SQL 语句数

## Invariants

invariant-S1 = 不超卖
invariant-S2 = 库存与订单一致
invariant-S3 = 每个用户最多一个有效订单
invariant-S4 = 不丢单
invariant-S5 = 无幽灵订单
invariant-S6 = 订单每次变化对应一个事件
invariant-S7 = 不误报售罄
invariant-L1 = 同一时刻只有一个持有者
invariant-L3 = 防护令牌单调递增
invariant-L4 = 无过期令牌写入
invariant-L7 = 加锁请求按时返回
invariant-A1 = 响应符合 API 约定

## The reason for each fault scenario's expected result. A scenario uses the longest key that is a
## prefix of scenario-FAULT-GUARD-POINT-STRATEGY.

scenario-clock_step = 持锁者用过期的读取结果覆盖了库存。
scenario-clock_step-none-write-zookeeper = 会话按单调时钟过期。
scenario-clock_step-fence = 已有更新的持锁者，防护机制使该写入被拒绝。
scenario-clock_step-fence-write-zookeeper = 会话按单调时钟过期。
scenario-clock_step-lease = 服务器提前使租约过期，而持锁者并不知情。

scenario-clock_step_minority = 五个节点中仍有四个保留该锁。

scenario-clock_step_service = 服务使用单调时钟计算租约。

scenario-db_failover = 已确认的订单丢失，其库存被再次售出；任何策略都是如此。
scenario-db_failover_paused = 活动自动暂停；恢复后重新提交丢失的购买请求。
scenario-db_failover_sync = 备库收到订单之前，不会向买家确认。
scenario-db_restart = 被中断的事务已回滚。
scenario-db_restart-none-write-redis-lua = Redis 保留预扣，直到订单落库。
scenario-db_restart-none-write-redis-watch = Redis 保留预扣，直到订单落库。

scenario-db_slow = 销售继续，但速度下降。

scenario-evict = 租约看似有效，但服务器已丢失该锁。
scenario-evict-none = 数据库的条件更新保护了库存。
scenario-evict-none-write-redis-set-nx = 租约看似有效，但服务器已丢失该锁。
scenario-evict-none-write-redlock = 五个节点中仍有四个保留该锁。
scenario-evict-fence = 已有更新的持锁者，防护机制使该写入被拒绝。
scenario-evict-fence-write-redlock = 五个节点中仍有四个保留该锁。

scenario-holder_kill = 其他买家等待租约过期。
scenario-holder_kill-fence-committed = 使用同一幂等键重试会返回已提交的订单。
scenario-holder_kill-none = 使用同一幂等键重试会返回已提交的订单。
scenario-holder_kill-none-write = 其他买家等待租约过期。
scenario-holder_kill-none-write-redis-lua = 另一个进程将预扣转为订单。
scenario-holder_kill-none-write-redis-watch = 另一个进程将预扣转为订单。
scenario-holder_kill-none-write-db-conditional-update = 连接关闭后，数据库释放其持有的锁。
scenario-holder_kill-none-write-db-version = 连接关闭后，数据库释放其持有的锁。
scenario-holder_kill-none-write-db-for-update = 连接关闭后，数据库释放其持有的锁。
scenario-holder_kill-none-write-db-advisory = 连接关闭后，数据库释放其持有的锁。
scenario-holder_kill-none-write-db-version-gate = 另一个进程将预扣转为订单。
scenario-holder_kill-none-paid-db-conditional-update-deduct-on-payment = 重试支付不会再次扣减库存。
scenario-holder_kill-none-write-db-buckets = 连接关闭后，数据库释放其持有的锁。

scenario-holder_pause = 持锁者用过期的读取结果覆盖了库存。
scenario-process_pause = 库存写入由数据库串行化，不存在会过期的租约。
scenario-holder_pause-none-write-redis-lua = 条件更新基于当前库存扣减。
scenario-holder_pause-none-write-redis-watch = 条件更新基于当前库存扣减。
scenario-holder_pause-none-write-db-conditional-update = 条件更新基于当前库存扣减。
scenario-holder_pause-none-write-db-version = 版本号检查拒绝了过期写入。
scenario-holder_pause-none-write-db-for-update = 行锁阻塞其他买家，直到事务结束。
scenario-holder_pause-none-write-db-advisory = 暂停期间，咨询锁阻塞其他买家。
scenario-holder_pause-none-read-db-for-update = 行锁阻塞其他买家，直到事务结束。
scenario-holder_pause-none-read-db-version = 版本号检查拒绝了过期写入。
scenario-holder_pause-none-commit = 下一个持锁者在延迟的 COMMIT 生效前读取了库存。
scenario-holder_pause-none-commit-db-conditional-update = 条件更新基于当前库存扣减。
scenario-holder_pause-none-commit-redis-lua = 条件更新基于当前库存扣减。
scenario-holder_pause-none-commit-redis-watch = 条件更新基于当前库存扣减。
scenario-holder_pause-none-commit-db-version = 被阻塞的写入未通过版本号检查，随后重试。
scenario-holder_pause-none-commit-db-for-update = 行锁阻塞其他买家，直到事务结束。
scenario-holder_pause-none-commit-db-advisory = 暂停期间，咨询锁阻塞其他买家。
scenario-holder_pause-none-close = 取消操作用过期的读取结果覆盖了库存。
scenario-holder_pause-lease = 持锁者在 COMMIT 前检查租约并回滚。
scenario-holder_pause-lease-read = 持锁者检查租约后放弃写入。
scenario-holder_pause-lease-commit = 下一个持锁者在延迟的 COMMIT 生效前读取了库存。
scenario-holder_pause-fence = 已有更新的持锁者，防护机制使该写入被拒绝。
scenario-holder_pause-fence-read = 已有更新的持锁者，防护机制使该写入被拒绝。
scenario-holder_pause-fence-commit = 延迟的提交要么先于下一个持锁者的读取，要么被防护机制拒绝。
scenario-holder_pause-none-write-db-buckets = 条件更新基于当前库存扣减。
scenario-holder_pause-none-write-db-version-gate = 版本号检查拒绝了过期写入。
scenario-holder_pause-none-pay-db-conditional-update-deduct-on-payment = 其他买家已为最后的库存付款，迟到的支付需要退款。

scenario-long_pause = 另一个进程写入了订单，且没有重复。
scenario-strategy_change = 所属时段已结束，写入被拒绝。

scenario-lock_blackhole = 持锁者用过期的读取结果覆盖了库存。
scenario-lock_blackhole-lease = 持锁者在 COMMIT 前检查租约并回滚。
scenario-lock_blackhole-fence = 已有更新的持锁者，防护机制使该写入被拒绝。

scenario-long_work = 看门狗为租约续期。
scenario-long_work-none-write-rslock = rslock 不续期，因此租约过期。
scenario-long_work-fence-write-rslock = 租约过期，防护机制使过期写入被拒绝。
scenario-long_work-fence-other_sku-redis-set-nx-sku-locks = 另一个 SKU 有自己的锁和防护机制，可继续售卖。

scenario-long_work_unrenewed = 持锁者用过期的读取结果覆盖了库存。
scenario-long_work_unrenewed-lease = 持锁者在 COMMIT 前检查租约并回滚。
scenario-long_work_unrenewed-fence = 已有更新的持锁者，防护机制使该写入被拒绝。

scenario-node_hang = 其余四个节点授予了锁。
scenario-node_hang-fence-look-redis-set-nx = 所有客户端都无法获得锁。
scenario-node_hang-none = 购买请求降级到数据库。
scenario-node_hang-none-look = 其余四个节点授予了锁。
scenario-node_hang-none-write-db-conditional-update-shared-limits = 各进程降级为使用本地令牌桶。

scenario-release_before_commit = 持锁者用过期的读取结果覆盖了库存。
scenario-release_before_commit-lease = 锁已释放，但租约检查仍然通过。
scenario-release_before_commit-fence = 已有更新的持锁者，防护机制使该写入被拒绝。

scenario-read_before_lock = 当前持锁者写入了加锁前读到的值。
scenario-read_before_lock-lease = 租约有效，但写入的值是加锁前读到的。

scenario-constant_token = 已有更新的持锁者，防护机制使该写入被拒绝。

scenario-leaked_reservation = Redis 中留下一个不属于任何订单的预扣。

scenario-queue_consumer_kill = 另一个消费者认领这些消息并完成落库。
scenario-queue_ack_lost = 下一个消费者发现订单已存在，只做确认。
scenario-queue_duplicate = 主键保证每个订单只被一个消费者落库。
scenario-queue_aof_tail = 末尾已受理的订单丢失，其库存被重新售出。
scenario-queue_failover = 未复制的已受理订单丢失，其库存被重新售出。
scenario-queue_failover_wait = 未复制的购买收到 503，因此已受理的订单不会丢失。
scenario-redis_down = 购买请求降级到数据库，直到 Redis 恢复。
scenario-redis_down-none-write-db-conditional-update-shared-limits = 各进程降级为使用本地令牌桶。

scenario-redis_empty = 数据库的条件更新保护了库存。
scenario-redis_empty-none-write-redis-set-nx = 持锁者用过期的读取结果覆盖了库存。
scenario-redis_empty-lease = 租约看似有效，但服务器已丢失该锁。
scenario-redis_empty-fence = 已有更新的持锁者，防护机制使该写入被拒绝。
scenario-redis_empty-none-write-db-version-gate = 版本校验保护库存，Redis 随后通过对账恢复。

scenario-redis_failover = 锁在故障转移前已复制到副本。

scenario-redis_failover_stale = 持锁者用过期的读取结果覆盖了库存。
scenario-redis_failover_stale-none-write-redis-lua = 数据库保护了库存，Redis 随后完成对账。
scenario-redis_failover_stale-lease = 租约看似有效，但副本上没有该锁。
scenario-redis_failover_stale-fence = 已有更新的持锁者，防护机制使该写入被拒绝。

scenario-redis_kill_aof_tail = 五个节点中仍有四个保留该锁。
scenario-redis_kill_aof_tail-none = 数据库保护了库存，Redis 随后完成对账。
scenario-redis_kill_aof_tail-none-write-redis-set-nx = 持锁者用过期的读取结果覆盖了库存。
scenario-redis_kill_aof_tail-none-write-redlock = 五个节点中仍有四个保留该锁。
scenario-redis_kill_aof_tail-lease = 租约看似有效，但服务器已丢失该锁。
scenario-redis_kill_aof_tail-fence = 已有更新的持锁者，防护机制使该写入被拒绝。
scenario-redis_kill_aof_tail-fence-write-redlock = 五个节点中仍有四个保留该锁。

scenario-redlock_amnesia = 另一个客户端也获得了多数票。
scenario-redlock_amnesia-lease = 租约看似有效，但多数节点已丢失该锁。
scenario-redlock_amnesia-fence = 已有更新的持锁者，防护机制使该写入被拒绝。

scenario-redlock_minority = 其余三个节点构成多数。
scenario-redlock_minority-fence-look = 其余三个节点授予了锁。

scenario-redlock_majority = 节点恢复前，没有客户端能获得多数票。

scenario-renewal_fail_once = 下一次续期在租约过期前成功。

scenario-reply_drop = 使用同一幂等键重试会返回已提交的订单。
scenario-reply_drop-fence-grant = 客户端释放状态不明的锁并重试。
scenario-reply_drop-fence-grant-zookeeper = 客户端按名称找回自己的节点。
scenario-reply_drop-fence-grant_of_three = 客户端释放状态不明的锁并重试。
scenario-reply_drop-fence-release = 客户端重试释放，或等待租约过期。
scenario-reply_drop-none-grant = 客户端释放状态不明的锁并重试。
scenario-reply_drop-none-grant_of_three = 客户端释放状态不明的锁并重试。
scenario-reply_drop-none-release = 客户端重试释放，或等待租约过期。
scenario-reply_drop-none-admit = 订单由数据库降级路径或对账任务写入。
scenario-reply_drop-none-paid-db-conditional-update-deduct-on-payment = 重试支付不会再次扣减库存。

scenario-script_flush = 锁仍然存在，脚本被重新加载。
scenario-script_flush-none-write-redis-lua = 脚本被重新加载，Redis 完成对账。
scenario-script_flush-none-write-redis-watch = 脚本被重新加载，Redis 完成对账。

scenario-zk_leader_kill = 会话在选举后仍然有效；若过期则由防护机制保护。
scenario-zk_leader_kill-lease = 会话在领导者选举后仍然有效。
scenario-process_loss = 租约到期后锁才释放（lock.ttl_ms，10 秒）。
scenario-process_loss-fence-write-zookeeper = 会话过期后的第一个 tick，锁才释放（sessionTimeout，4 秒）。
scenario-process_loss-fence-write-etcd = 该进程租约的剩余时间结束后锁才释放（lock.ttl_ms，10 秒）。
scenario-process_loss-none = 连接一关闭，数据库就释放行锁，无需等待超时。
scenario-node_loss = 哨兵发现故障（down-after-milliseconds，5 秒）后提升一个副本。若选票分散，还要再等两倍的 failover-timeout（3 秒）。
scenario-node_loss-fence-write-redlock = 其余四个节点仍构成多数。
scenario-node_loss-fence-write-zookeeper = 跟随者发现连接关闭后选出新的领导者（finalizeWait，0.2 秒）。
scenario-node_loss-fence-write-etcd = 跟随者等待一到两个选举超时（--election-timeout，1 秒）。
scenario-node_loss-none = 哨兵提升副本之前，由数据库单独销售。
scenario-process_freeze = { scenario-process_loss }
scenario-process_freeze-fence-write-zookeeper = { scenario-process_loss-fence-write-zookeeper }
scenario-process_freeze-fence-write-etcd = { scenario-process_loss-fence-write-etcd }
scenario-process_freeze-none = 数据库结束沉默的会话后才释放行锁（空闲超时，12 秒）。
scenario-node_freeze = { scenario-node_loss }
scenario-node_freeze-fence-write-redlock = { scenario-node_loss-fence-write-redlock }
scenario-node_freeze-fence-write-zookeeper = 跟随者等待五个 tick（tickTime，2 秒）后选出新的领导者。
scenario-node_freeze-fence-write-etcd = { scenario-node_loss-fence-write-etcd }
scenario-node_freeze-none = { scenario-node_loss-none }

scenario-zk_node_deleted = 持锁者用过期的读取结果覆盖了库存。
scenario-zk_node_deleted-lease = 持锁者到下一次续期时才发现锁已丢失。
scenario-zk_node_deleted-fence = 已有更新的持锁者，防护机制使该写入被拒绝。

scenario-zk_leader_partition = 多数派使锁过期，而被隔离的持锁者仍然写入。
scenario-zk_leader_partition-lease = 被隔离的持锁者无法续期，因此回滚。
scenario-zk_leader_partition-fence = 已有更新的持锁者，防护机制使该写入被拒绝。

scenario-etcd_leader_partition = 多数派使锁过期，而被隔离的持锁者仍然写入。
scenario-etcd_leader_partition-lease = 被隔离的持锁者无法续期，因此回滚。
scenario-etcd_leader_partition-fence = 已有更新的持锁者，防护机制使该写入被拒绝。

## Servers

server-postgres = PostgreSQL
server-mariadb = MariaDB
server-mysql = MySQL
server-sqlite = SQLite
server-redis = Redis
server-redlock = 5 × Redis
server-zookeeper = ZooKeeper
server-etcd = etcd

## Faults

fault-clock_step = 锁服务器时钟跳变
fault-clock_step_minority = 单个节点时钟跳变
fault-clock_step_service = 服务时钟跳变
fault-constant_token = 植入缺陷：令牌不变
fault-db_failover = 异步备库被提升
fault-db_failover_paused = 异步备库被提升，活动自动暂停
fault-db_failover_sync = 同步备库被提升
fault-db_restart = 数据库重启
fault-db_slow = 数据库变慢
fault-etcd_leader_partition = etcd 领导者与持锁者一同被隔离
fault-evict = Redis 淘汰键
fault-holder_kill = 进程被终止
fault-holder_pause = 进程暂停
fault-process_pause = 进程暂停
fault-lock_blackhole = 锁服务器不可达
fault-long_pause = 进程长时间暂停
fault-strategy_change = 进程暂停期间切换策略
fault-long_work = 临界区耗时过长
fault-long_work_unrenewed = 耗时过长且不续期
fault-node_hang = Redis 节点无响应
fault-queue_ack_lost = 消费者在 COMMIT 后被终止
fault-queue_aof_tail = 队列丢失 AOF 末尾
fault-queue_consumer_kill = 消费者被终止
fault-queue_duplicate = 两个消费者收到相同的消息
fault-queue_failover = 队列切换到落后的副本
fault-queue_failover_wait = 启用 WAIT 时队列故障切换
fault-read_before_lock = 植入缺陷：先读后加锁
fault-redis_down = Redis 宕机
fault-redis_empty = Redis 数据全部丢失
fault-redis_failover = Redis 故障转移
fault-redis_failover_stale = Redis 切换到落后的副本
fault-redis_kill_aof_tail = Redis 丢失 AOF 末尾
fault-redlock_amnesia = 五个节点中三个丢失数据
fault-redlock_majority = 五个节点中三个崩溃
fault-redlock_minority = 五个节点中两个崩溃
fault-release_before_commit = 植入缺陷：提前释放锁
fault-renewal_fail_once = 一次续期失败
fault-reply_drop = 响应丢失
fault-script_flush = Redis 脚本缓存丢失
fault-leaked_reservation = 植入缺陷：预扣泄漏
fault-zk_leader_kill = ZooKeeper 领导者崩溃
fault-process_loss = 匀速销售中进程被终止
fault-node_loss = 匀速销售中节点宕机
fault-process_freeze = 匀速销售中进程冻结
fault-node_freeze = 匀速销售中节点冻结
fault-zk_leader_partition = ZooKeeper 领导者与持锁者一同被隔离
fault-zk_node_deleted = 锁节点被删除

## Injection points

point-admit = 预扣时
point-backlog = 积压期间
point-cluster_backlog = Redis Cluster 积压期间
point-book = 插入订单前
point-close = 取消订单时
point-row = 取消订单的 COMMIT 前
point-commit = COMMIT 前
point-committed = COMMIT 后
point-grant = 加锁时
point-grant_of_three = 三个节点加锁时
point-lag = 备库宕机之后
point-look = 预检查时
point-read = 读库存后
point-release = 释放锁时
point-write = 写库存前
point-load = 负载期间
point-other_sku = 在另一个 SKU 上
point-pay = 支付期间
point-paid = 支付提交后

## Causes of overselling

cause-stall = 持锁者停顿
cause-partition = 网络分区
cause-lost-key = 锁数据丢失
cause-redis_failover_stale = 故障转移
cause-clock_step = 时钟跳变

## How each strategy protects the stock

mechanism-db-conditional-update = 用一条 UPDATE 在库存充足时扣减。
mechanism-db-for-update = 用 SELECT FOR UPDATE 锁定库存行，再检查并写入。
mechanism-db-version = 仅在版本号未变时写入库存，否则重试。
mechanism-db-advisory = 订单轮流持有数据库的命名锁，该锁随连接结束而释放。
mechanism-db-buckets = 库存分散在多行中，订单扣减其中未被锁定的一行。
mechanism-redis-lua = Lua 脚本先在 Redis 中预扣，再由条件 UPDATE 在数据库中扣减。
mechanism-redis-watch = WATCH 和 MULTI 先在 Redis 中预扣，再由条件 UPDATE 在数据库中扣减。
mechanism-redis-set-nx = 订单轮流持有单个 Redis 中的一个键，该键由 SET NX 创建、看门狗续期。
mechanism-redlock = 订单轮流持有一个键，须由多数独立的 Redis 节点授予。
mechanism-rslock = 订单轮流持有 rslock 库实现的 RedLock，等待时轮询。
mechanism-zookeeper = 订单以 ZooKeeper 临时节点排队，排在最前的持有锁。
mechanism-etcd = 订单以 etcd 中带租约的键排队，最早的持有锁。
mechanism-db-unique-insert = 订单轮流持有锁表中带唯一键和租约的一行。
mechanism-no-lock = 读写库存时不加任何保护。
