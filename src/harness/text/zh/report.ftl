### Messages that the code names with the `text!` macro.

report-title = 秒杀并发控制策略对比
chapter-summary = 摘要
chapter-safety = 安全性
chapter-timelines = 时间线
chapter-performance = 性能
chapter-decision = 选型表
chapter-method = 方法与局限

## Punctuation

separator-list = ，
separator-clauses = ；
separator-sentences = {""}

## Shared labels

client-bound = 受压测客户端限制
labelled = { $label }：{ $content }
result = 结果
count-of-total = { $count } / { $total }
damaged-lines = 历史记录中有 { $count } 行已损坏，可能掩盖了发现。
damaged-journals = 以下日志被截断或已损坏：{ $files }。
qualified = { $name }（{ $qualifier }）
abbreviated = { $shown } 及另外 { $count } 项
durability = 持久性
fence-rejections = 防护令牌拒绝的写入
not-significant = 无显著差异
sold-out-heading = 售罄次数
round-trips-heading = 往返次数
void-trials = { $count } 次因服务器崩溃被排除

## Row names. Each message adds one qualifier to $row.

row-batch = { $row }，批量 { $size }
row-async = { $row }，异步
row-repeat = { $row }（A/A）
row-ramp = { $row }，阶梯加压
row-spike = { $row }，瞬时高峰
row-flow = { $row }，全流程
row-fault = { $row }：{ $fault }
row-unpaid = { $row }，订单超时

## Outcomes and verdicts

outcome-held = 通过：除对照组和故障场景中的预期结果外，没有违反任何不变量。
outcome-violated = 失败：有策略在负载下违反了不变量，或有故障场景的结果不符合预期。
outcome-unknown = 无法判定：某项检查缺少数据、某个服务器未能启动，或某个故障未能确认。
outcome-not-valid = 无效：对照组并非每次都超卖，该负载可能无法暴露竞态条件。
verdict-ok = 通过
verdict-safe = 安全
verdict-oversold = 超卖 { $units } 件
verdict-can-oversell = 可能超卖
verdict-did-oversell = 发生超卖
verdict-control = 未暂停即超卖
verdict-not-applicable = 不适用
verdict-not-tested = 未做故障测试
verdict-unproven = 未证明
verdict-unknown = 无法判定
verdict-violated = 违反不变量
verdict-violated-count = 违反（{ $count }）

## Recommendation

summary-partial = 部分报告：运行未完成，因此不作排名
summary-partial-advice = 以下结果仅包含已完成的试验，请重新运行后再做决定。
summary-compare = 各策略表现如何？
summary-unfenced = 无防护令牌
summary-lease = 检查租约
summary-fenced = 有防护令牌
summary-columns = 非批量时每个订单使用单独的事务，批量时多个订单共用一个事务。拒绝指“已售罄”响应。若本次运行测量了防护令牌，锁的速率取带令牌的结果。其他策略在执行写入的连接上检查或锁定库存，因此不需要令牌。
summary-ordinary = 普通事务每次往返只发送一条语句，如同 JDBC 和 GORM。这些方案经受相同的负载和检查，但未注入故障。
summary-no-rates = 本次运行未测量吞吐量，因此无法判断各方案能承受多大的活动。最简单的安全方案是 { $row }。
summary-strategies = flashlock 的策略
summary-processor-bound = * 该速率受本机处理器限制，因此它与其他速率的比值在你的机器上会不同。
summary-at = 条件为 { $condition } 时：{ $statement }
summary-own-sale = 用“flashlock compare --requirements FILE”运行你的活动，用“flashlock audit”测试你的代码。
summary-p50 = p50（毫秒）
summary-lower-bounds = 更多客户端会提高批处理的速率。
summary-flattery = { $servers } 只有一个节点，结果因此偏乐观。
summary-not-run = 以下各项无法通过 REST 观测或触发，因此未运行：对照组、进程暂停、订单超时；{ $invariants }。
summary-no-recommendation = 无法给出推荐
summary-faults = 部分场景本就应当超卖：它们使用了没有防护令牌的锁、提升了落后的备库，或植入了缺陷。
summary-problems = 失败或无法判定：{ $rows }。
summary-not-started = 未能运行的故障场景：{ $count } 个。原因：{ $cause }。只重新运行这些场景：flashlock faults --repeat { $dir }
summary-unbatched = 逐单提交
summary-batched = 批量
summary-pause = 进程暂停时
summary-servers = 依赖
summary-chart = { $subject }：单/秒及本次运行内的 95% 区间
summary-fencing = 不加防护（fencing）时，持锁者暂停至租约过期，再按旧的读数写入，{ $total } 种锁中有 { $count } 种发生超卖。
summary-fencing-safe = 使用 flashlock 的防护机制时，{ $total } 种锁中有 { $count } 种超卖。
summary-keep-condition = 在你自己的代码中，即使持有锁，也要把“stock >= 1”留在 UPDATE 里。普通事务 redis-lock 不加防护也安全，原因正在于此。仅仅拒绝旧的防护令牌仍会超卖，详见 docs/fencing.md。
summary-weak-control = 对照组在 { $total } 次试验中仅有 { $count } 次超卖。
summary-biased = 两个相同配置的结果不一致（A/A 比值 { $ratio }），因此所有差异均不算显著。请在空闲的机器上重新运行。
summary-no-precision = 区组太少，无法检验吞吐量差异。
summary-skipped = 因未安装而跳过：{ $servers }。如需对比相关策略，请运行：apt install { $packages } --no-remove
summary-outdated = 因版本过旧而跳过：{ $servers }。可用 --server 指定较新的服务器，或使用容器；两种方法见 docs/install.md。
summary-failed-server = { $server } 未能启动，已跳过：{ $error }
summary-inconclusive = 无法判定：部分结果缺失，因此只对其余方案排名。
summary-tmpdir-in-memory = TMPDIR 指向内存中的目录，因此服务器的提交并不持久，也比写磁盘快。请取消 TMPDIR，或将其指向磁盘。
summary-no-disk = /tmp 和 /var/tmp 都不是可写的磁盘，因此服务器的提交只在内存中，并不持久。请将 TMPDIR 指向磁盘。
summary-busy-machine = 警告：本机当时很忙，速率可能偏低，建议可能有误。其他进程占用了 { $others }% 的处理器，窃取时间（steal time）占 { $steal }%。请在空闲的机器上重新运行。
summary-open-files = 打开文件数上限为 { $files }，因此负载最多只有 { $connections } 个并发请求。提高硬限制（ulimit -Hn）可测量更高的负载。
summary-gate-not-recorded = 有 { $count } 项试验由旧版本写入，未记录 Redis 预扣；其 S2 仅检查数据库。
summary-client-bound = 以下结果受压测客户端限制，服务的实际能力更高：{ $rows }。
summary-omitted = 已省略 { $count } 行，使用 --verbose 查看全部结果。
summary-path = 完整报告：{ $path }
setup-processes = { $count } 个服务进程
setup-target = 位于 { $urls } 的服务
setup-rtt = 每次往返增加 { $ms } 毫秒
setup-hold = 持锁期间耗时 { $ms } 毫秒
setup-skus = { $count } 个 SKU
setup-stock = 库存 { $count } 件
setup-fsync = fsync { $ms } 毫秒
setup-tls-on = 数据库已启用 TLS
setup-tls-off = 数据库未启用 TLS
setup-tls-unknown = 数据库 TLS 未知
setup-round-trip = 实测往返 { $ms } 毫秒
setup-commit = 实测提交 { $ms } 毫秒
setup-replicated = 服务器带副本且数据库同步复制
condition-loopback = 本机回环
setup-process = 1 个服务进程
setup-clients = { $count } 个并发客户端
setup-rate = 每秒 { $rate } 名买家
setup-cores = 共用 { $count } 核
setup-stand-in = { $database }（代替 MySQL）
chart-unsafe = 不安全
chart-fence = “+ fence”表示使用 flashlock 防护机制的锁。
chart-ordinary = 每条语句一次往返，如同 JDBC 和 GORM。
totals-safe = 安全的场景
totals-violated = 违反不变量
totals-unknown = 无法判定
totals-seeded = 检出的植入缺陷

## Ordinary transactions

ordinary-title = 普通事务
ordinary-heading = 普通事务
ordinary-safety = 负载下的安全性
ordinary-flag = 安全；退回的库存最多有 { $seconds } 秒被误拒
front-none = 每位买家{ $deduction }。
front-read = 用一次不加锁的读取拒绝未抢到者，抢到者{ $deduction }。
front-shared-read = 等待同一商品的买家共用一次读取，抢到者{ $deduction }。
front-flag = 用各进程内的售罄标记拒绝未抢到者，抢到者{ $deduction }。
front-lua = 用 Redis 中的 Lua 脚本拒绝未抢到者，抢到者{ $deduction }。
deduction-update-first = 先按条件扣减库存，再插入订单
deduction-update-last = 先插入订单，再按条件扣减库存
deduction-for-update = 用 SELECT FOR UPDATE 锁定库存
deduction-version = 在版本号未变时扣减库存
deduction-batch = 共用一个事务，并在其末尾按条件扣减一次库存
deduction-buckets = 从 16 行库存中的一行扣减
deduction-redis-lock = 在 Redis 锁内扣减库存
deduction-insert-only = 只插入订单，数据库不检查库存
ordinary-lua = 方案“lua”只在 Redis 中扣减库存。redis-lua、lua-gate 和 lua-buckets 还会在数据库中扣减，因此 Redis 丢失数据时不会超卖。
ordinary-batch-clients = 为填满批次，batch 方案使用了 { $count } 个客户端。
ordinary-designs = 各普通事务的做法
ordinary-method = Java 方法
ordinary-note = 关闭自动提交、每次往返一条语句、使用服务器默认隔离级别时的每秒订单数，与 JDBC、MyBatis 或 GORM 的写法相同。每个进程有 16 个连接。往返次数指一个订单使其他订单等待的次数。各方法见 { $file }。
ordinary-trusts-redis = Redis 丢失数据时会超卖
ordinary-java = 参见 { $file } 中的 { $method }。

## 瞬时高峰

spike-title = 瞬时高峰
spike-note = 每个入围方案运行一次开环活动：{ $load }。买家遵守 Retry-After。活动在 { $limit } 秒后结束，仍无结果的买家计为未抢到，延迟按该时长计。语句数由数据库统计，包括提交、回滚和后台任务。使用 lua-gate 时，未抢到者不会访问数据库。使用 read-first 时，每人排在抢到者之后等待连接，再发送一次读取和一次回滚。使用 buckets 时，每人发送五条语句。flashlock 的策略让并发的未抢到者共用一次读取；没有 Redis 时，在最后一次提交之前到达的人要先排在抢到者之后。
map-question = 我该怎么做？
map-rule = 每格给出能承受该活动的最简单的安全方案：买家在 { $arrivals } 秒内陆续到达，无人放弃，且 99% 的抢到者和 99% 的未抢到者在 { $limit } 秒内得到答复。
map-losers-unknown = 本次运行未在这些条件下测量拒绝速率，无法评判未抢到者，因此该表偏于乐观。请重新运行对比。
map-units = 库存
map-refuted = { $row } 未能承受（{ $wait }）
map-gave-up = 有买家放弃
map-batching = 批量下单
map-queue = 队列
map-marginal = 临界
map-beyond = 超出测量范围
map-unbatched-note = 每个订单使用单独的事务，并尽量减少请求次数。
map-batching-note = 并发订单共用一个事务。
map-queue-note = 由 Redis 先受理订单，再由工作进程落库，因此订单的持久性取决于 Redis。
map-service = 此表针对 flashlock 服务（docs/guides/run-a-sale.md）。你自己的代码上限不同，可用 --ordinary 测量。
map-strategy = 策略为 { $row }。
map-service-reach = flashlock 服务最多可承载：{ $sales }。
map-service-sale = { $units } 件、每秒 { $rate } 位买家
map-ordinary = 此表针对你自己的代码：每次往返一条语句。
map-marginal-note = 或许有方案能够承受，但留不出余量。请实际运行该活动来确认。
map-beyond-note = 该活动所需的速率超出了本机能够测量的范围。
map-none-note = 即使最接近的方案也已在本机达到极限。
map-margin = 等待时间由排队模型预测。为留出余量，各速率按 { $percent }% 计算，扣除买家到达所占的 CPU 时间，再加 { $seconds } 秒。
map-checked = 在 { $total } 场实际活动中，模型判断正确 { $count } 场；格中的时间为实测 p99。
checks-title = 实际活动与模型的对照
checks-note = 最后一位抢到者要等待积压的订单，最后一位未抢到者还要等待积压的拒绝。这些活动在选型表的边界处检验该模型。每场运行一次，其结果取代表中的预测。
checks-sale = 活动
checks-predicted = 预测等待（秒）
checks-cautious = 计入余量（秒）
checks-measured = 实测 p99
checks-confirmed = 与预测一致
checks-better = 好于预测
checks-worse = 差于预测

## Decision table

decision-note = 若本次运行测量了防护令牌，锁的速率取带令牌的结果。命令“flashlock faults”会尝试未运行的超卖原因，也包括数据库故障切换：它会让所有策略同样停售，备库为异步复制时还会超卖。
decision-question = 按实际部署方式，各策略表现如何？
decision-condition = 测量条件：{ $facts }。
decision-other-condition = 只有速率是在 { $condition } 下测得的，故障场景运行时没有该条件。
decision-outage = 中断
decision-process = 持锁进程被终止
decision-process-frozen = 持锁进程冻结
decision-node = 节点被终止
decision-node-frozen = 节点冻结
decision-oversells = 超卖原因
decision-not-run = 未运行
decision-load = 仅负载
decision-no-cause = 否（已运行 { $count } 个故障）
decision-no-lease = 无需防护令牌
decision-database-only = 仅数据库
decision-sentinels = 3 × Redis + 哨兵
decision-cluster = 3 × { $server }
decision-guidance = 适用场景
decision-guidance-note = 适用场景为一般性建议，摘要中的阻塞时长由服务的默认配置推导。
decision-worst-stall = 上述暂停发生在写入之前。若进程在写入与 COMMIT 之间冻结，所有方案都会{ $stall }。你自己的代码需要 docs/timeouts.md 中的设置。
decision-throughput = 单/秒
decision-servers = 需运维的服务器
decision-use-case = 适用场景
decision-mechanism = 工作方式
outage-gap = { $seconds } 秒
outage-failed = { $percent }% 失败
outage-note = 中断是指在一次每秒 { $rate } 名买家的销售中，新订单之间的最长间隔。被终止的进程会关闭连接，冻结的进程则像失联的机器一样毫无响应。持锁进程造成的中断就是一个租约或数据库的空闲超时，因此比较的是设置而非方案。✓ 表示间隔不足一秒且没有买家失败。除非单元格另有说明，所有不变量均成立。“失败”是终止后 { $killed } 秒或冻结后 { $frozen } 秒内首次请求失败的买家比例。
outage-timeouts = 以下超时与默认值不同；使用默认值时，中断会更长。
outage-timeouts-postgres = PostgreSQL：idle_in_transaction_session_timeout 12 秒，lock_timeout 3 秒，statement_timeout 5 秒（默认均不限）。
outage-timeouts-mysql = MySQL：wait_timeout 12 秒（默认 8 小时），innodb_lock_wait_timeout 3 秒（50 秒），lock_wait_timeout 3 秒（一年），max_execution_time 5 秒（不限），等待副本一小时（10 秒）。
outage-timeouts-mariadb = MariaDB：idle_transaction_timeout 12 秒（默认不限），innodb_lock_wait_timeout 3 秒（50 秒），lock_wait_timeout 3 秒（一天），max_statement_time 5 秒（不限），等待副本一小时（10 秒）。
outage-timeouts-sentinel = Sentinel：down-after-milliseconds 5 秒（默认 30 秒），failover-timeout 3 秒（默认 180 秒，此时选票分散会耗时六分钟）；Redis：repl-diskless-sync-delay 0 秒（5 秒）。
outage-timeouts-tick = ZooKeeper：tickTime 0.5 秒（自带配置为 2 秒）。
outage-timeouts-leases = 我们的租约为 10 秒（Redisson 默认 30 秒），ZooKeeper 会话为 4 秒（Curator 默认 60 秒，服务端将其限制为 40 秒）。
outage-not-run = flashlock compare --replicated 可测量经典策略的中断时长。
outage-title = 中断前后的订单：{ $event }
outage-chart-note = 水平线段表示中断，其后的陡峭部分来自等待或重试的买家。持续销售的策略，其曲线相互重合。
outage-x-axis = 秒（节点在第 { $seconds } 秒失效）
stall-none = 不阻塞
stall-bounded = 阻塞 { $seconds } 秒
stall-unbounded = 阻塞至进程恢复

## Safety

violations-title = 违反的不变量
violations-note = 每项取最严重的一次试验。对照组出现在此属于正常现象，故障场景中符合预期的违反不在此列。下方命令可输出相关事件。
violations-invariant = 不变量
violations-evidence = 证据
invariants-title = 各不变量的检查结果
invariants-note = 取所有试验中最差的结论。若试验中不存在可能违反某不变量的操作，则标为“不适用”。
fault-at-point = { $fault }（{ $point }）
fault-journal-note = 日志记录：“{ $note }”。
faults-title = 全部故障场景
faults-note = 每个场景用一种故障打断一个请求，同时其他客户端继续购买。“+ fence”表示锁带有防护令牌，短横线表示未运行该组合。在 HTML 报告中，点击结果可查看时间线。
faults-predictions = { $total } 个故障场景中有 { $count } 个符合预期。
faults-details-note = 除匀速销售外，场景中的故障持续时间较短，且使用单独的租约配置，因此这些时间不代表生产环境的阻塞时长。
faults-predicted = 预期
faults-explanation = 说明
faults-throughput = 故障期间单/秒
faults-recovery = 距下一单的毫秒数
faults-lost-acceptances = 丢失 { $count } 个已受理订单
faults-slow-recovery = 但恢复过慢
faults-wrong-result = 不符合预期
consequence-safe = 没有超卖，所有不变量均成立。
consequence-unknown = 故障未能确认生效，或检查缺少数据。
consequence-violated = 没有超卖，但违反了其他不变量。
consequence-oversold = 最终超卖 { $units } 件。
timeline-time = 毫秒
timeline-victim = 进程 A（被打断）
timeline-rival = 进程 B
timeline-acquire = 加锁
timeline-acquire-token = 加锁，令牌 #{ $token }
timeline-expiry = 租约过期
timeline-fault-start = 故障开始
timeline-fault-end = 故障结束
timeline-read = 读到库存 { $stock }
timeline-write = 写库存 { $before } → { $after }
timeline-accepted = ✗ 过期写入被接受：{ $before } → { $after }
timeline-rejected = ✓ 过期写入被拒绝
timeline-legend = 竖条为持锁者视角下的租约。时间轴不按比例。
timeline-inferred = 未标时间的步骤由日志推断得出。令牌按大小顺序编号。

## Performance

throughput-title = 吞吐量
throughput-note = 闭环负载下的几何平均值及本次运行内的 95% 置信区间。若某买家收到“已售罄”，而比他晚到 5 毫秒以上的人却买到了，则计为被插队。
base-note = 以下为未设置 { $parameter } 时的结果。
network-title = 吞吐量与网络往返时间
network-note = 在服务与各服务器之间增加延迟后的每秒订单数。逐单提交时，每单耗时为固定部分加上往返次数 × 往返时间。曲线按最接近 1 毫秒的结果和 3 毫秒（若未测量则为本机回环）的结果拟合，其余延迟用于检验。瓶颈随延迟变化的策略不作估算，图中仅连接实测点。
network-x-axis = 增加的往返时间（毫秒）
network-error = { $condition } 的模型误差
network-no-estimate = 不作估算（{ $error }）
saturation-title = 饱和吞吐量
saturation-note = 客户端数每次增至四倍，直到吞吐量增幅低于 10%，取其中的最高值。单位为每秒订单数，异步下单则为每秒受理数。“≥”表示吞吐量仍在上升。
saturation-cell = { $rate }（{ $clients } 个客户端）
sales-title = 销量随时间的变化
throughput-x-axis = 距首个请求的秒数
throughput-y-axis = 售出件数
ranking-note = 比值相对于 { $reference }，其区间来自按区组配对的对数 t 检验，并按配置数量做了 Bonferroni 校正。持平指双方都没有显著快 10% 以上，且区间在 1.5 倍以内。
ranking-ratio = 吞吐量比值
ranking-biased = 未通过 A/A 校验
ranking-not-sold-out = 并非每次售罄
ranking-different-durability = 持久性等级不同
ranking-too-few-blocks = 区组太少
ranking-faster = 更快
ranking-slower = 更慢
ranking-tied = 持平
ranking-undecided = 未能判定
latency-title = 延迟
latency-note = 开环负载。延迟从请求的计划发送时刻算起，到订单落库为止；异步下单的受理延迟到 202 响应为止。仅当某分位数之上有至少 100 个样本时才显示。
latency-client-bound = 列出发送延迟的行，其 p99 有很大一部分来自压测客户端。
capacity-note = 入围方案以其容量的 { $percent }% 运行。容量指 p99 不超过 250 毫秒且队列不增长的最高到达速率，按 20% 的步长测得。
capacity-heading = 容量（单/秒）
flow-title = 全流程
flow-note = 开启限流的售罄试验：每位买家都会支付，所有事件均投递到 webhook。投递时间从事件发生算起，到被接收为止。
sweep-title = 参数扫描
sweep-note = 每秒订单数随 { $parameter } 的变化，其余条件相同。
sweep-y-axis = 单/秒
cost-title = 每单的 CPU 与 I/O 开销
cost-note = 每单消耗的资源及本次运行内的 95% 置信区间。响应数为所有售罄试验的总和。
buyers-title = 抢到者与未抢到者的开销
buyers-note = 速率取决于本机，其误差范围只在本次运行内成立。估算数据库容量时，请用语句数和 CPU 时间乘以每秒的抢到者和未抢到者人数。两者均在数据库一侧统计，包含提交、回滚和后台任务。受共享数据库或锁限制的速率不会随服务进程增多而提高。
buyers-winner-cpu = 每位抢到者的数据库 CPU（微秒）
slope-note = 只有订单依次执行、且至少三个区组同时测量了两种延迟时，才显示往返次数。standard 档位对较慢的方案也会如此测量。
capacity-refuted = 被本试验推翻
limitations-intervals = 置信区间只在本次运行内成立。即使在同一台机器上，另一次运行的结果也常常落在区间之外。

## Method

validity-title = 方法
validity-note = 每个区组以随机顺序将各配置运行一次。首个策略运行两次（A/A 测试）以校验方法：若两次结果不一致，则所有差异均不视为显著。在能承受活动的安全方案中，先选额外服务器最少的，再选最简单的。
method-slices = 售罄试验用于检查安全性和公平性。吞吐量和 CPU 时间来自切片：在已预热的服务上短时间连续下单，计时到最后一单落库为止。
method-selection = 除非远远落后，每个配置都运行五个区组，部分配置运行更多。
method-faults = 在故障场景中，代理将一个请求拦在指定步骤，同时注入故障。只有经独立观测确认故障生效，该场景才计入结果。
method-own-sale = 每个候选方案都在空表和已预热的服务上运行该活动，并启用默认限流。若噪声可能左右结果，最优的两个方案会重复运行。在能承受活动且满足要求的方案中，先选额外服务器最少的，再选最简单的。
limitations-local = 压测客户端与服务运行在同一台机器上，默认还包括所有服务器，因此比值比绝对数值更有参考意义。
limitations-remote = 本次运行仅通过 REST API 访问该部署，其上的其他流量也会影响结果。
validity-control-result = { $count } / { $total }；库存 { $stock } 件，最多售出 { $sold } 件。售出两倍库存后即停止加压。
validity-generator = 压测客户端最多占用的核数
limitations-title = 局限
limitations-note = “安全”仅表示在本次的负载和故障下没有违反不变量，并非形式化证明。闭环试验不报告延迟，因为协调遗漏会掩盖阻塞。
validity-control = 对照组超卖的次数
validity-a-a-ratio = A/A 吞吐量比值
validity-blocks = 已完成的区组
validity-client-bound = 受压测客户端限制
validity-disturbed = 受服务器崩溃影响
validity-none = 无
environment-title = 运行环境
environment-note = 本次运行的选项，以及机器和服务器报告的配置。
reproduce-title = 复现命令
reproduce-run = 重新运行
reproduce-report = 重新生成报告
reproduce-check = 查看违反不变量的事件
reproduce-advise = 按需求获取建议

## Comparison with a baseline

baseline-title = 与基线对比
baseline-note = 各指标与基线的比值，其区间已按比较次数校正。变化超过 1.1 倍，且显著偏离机器漂移（取变化的中位数，至多 1.1 倍）时才计入。
baseline-median = 吞吐量比值的中位数为 { $ratio }。
baseline-shifted = 公共代码或机器状态发生了变化，重新运行基线即可区分。
baseline-no-slices = 只有一次运行包含吞吐量切片，因此改为对比售罄试验，其次数可能不足以下结论。请重新运行基线。
baseline-metric = 指标
baseline-ratio = 比值
baseline-improved = 变好
baseline-worse = 变差
baseline-drift = 在漂移范围内

## Advice

advice-ranked = 符合要求的方案（最优在前）
advice-ruled-out = 已排除的方案
advice-variations = 要求变化时的首选方案
advice-nothing = 无
advice-setup = 测量条件：{ $facts }
advice-built-in = 以下是 flashlock 项目的机器上已发布的速率，并非你的机器。若要使用自己的速率，请运行“flashlock compare”，并把其目录传给 --run。
advice-choice = 推荐：{ $row }
advice-none-shown = 没有方案被证实能承受该活动
advice-sale = 活动规模：{ $sale }。
sustained-sale = 你没有给出买家总数，因此按每件五人计算。若该速率持续 { $seconds } 秒，则会有 { $buyers } 名买家。{ $result }
sustained-holds = 该方案同样能承受，最长等待 { $wait } 秒。
sustained-misses = 无法表明该方案能承受：不计余量，最长等待将为 { $wait } 秒。
advice-default-sale = 需求中未描述活动规模，因此假定为 { $sale }。
advice-no-requirements = 没有提出任何需求：所有字段均为默认值。字段说明见 docs/sizing.md。
advice-wait = 等待（秒）
fit-holds = 能承受
fit-slow = 可能超过 1 秒
fit-was-slow = 超过 1 秒
fit-fails = 过慢
fit-ruled-out = 已排除
fit-losers-unknown = 未评判未抢到者
fit-unmeasured = 未能证实
reason-rates = 其落库速度为 { $rate }，每秒可拒绝 { $refusals } 位买家。
reason-wait = 模型预测的最长等待为 { $wait } 秒，计入余量后为 { $cautious } 秒。
reason-harder-sale = 它承受住了一场难度不低于此的真实销售：{ $row }。
reason-marginal = 这一结果处于临界，可用 flashlock compare --requirements 实测。
reason-losers-unknown = 本次运行未在这些条件下测量其拒绝速率，因此无法评判未抢到者。
reason-winners-limit = 瓶颈在于抢到者；增加进程也只是写同一份库存。
reason-batch-limit = 瓶颈是额外的语句，因为批次只能逐条执行它们。请改为每批各发送一次。
reason-losers-limit = 瓶颈在于未抢到者；增加进程也仍共用同一台负责拒绝的服务器。
reason-flag-limit = 瓶颈在于未抢到者。各进程在内存中即可拒绝，因此增加机器会有帮助。
reason-flag = 订单取消后最多 { $seconds } 秒内，该标记可能误拒退回的库存或其新买家的重试，也可能仍返回已取消的订单。
advice-rate = 速度
assumption-default = 这里假设事务像 flashlock 那样使用最少的请求。若使用 JDBC、MyBatis 或 GORM，请添加：transactions = "ordinary"
assumption-ordinary = 这里假设每次往返一条语句：一条更新、两条插入，每单另有 { $count } 条（extra_statements）；update-last 和 batch 在锁定库存之前执行它们。
assumption-no-batch = 本次运行未测量 batch 方案，它通常能承载更大的活动。
advice-objection = 已排除：{ $rows }。{ $objections }
advice-alternatives = 要求变化时的首选方案：{ $variations }。
advice-more = 使用 --verbose 查看所有配置及其理由。
rate-limit = 每秒 { $rate } 单
rate-lower-bound = 每秒至少 { $rate } 单
rate-estimate = 每秒 { $rate } 单（{ $ms } 毫秒下的估算值）
rate-other-delay = 每秒 { $rate } 单（{ $ms } 毫秒下的实测值，不作估算）
reason-not-shown = 本次运行既未证明它足够快，也未证明它太慢。
reason-not-measured = 本次运行未测量 { $conditions }。如需测量，请运行：flashlock compare --requirements FILE
reason-not-replicated = 你的服务器跨多个可用区，但本次运行没有复制。等待备库的提交更慢，请用 --replicated 测量。
objection-stopped = { $seconds } 秒内仅售出 { $units } 件。
objection-p99 = 其 p99 为 { $p99 } 毫秒，而要求是 { $limit } 毫秒。
objection-batched = 它在一个事务中写入多个订单。
variation-batching = 若允许多单共用一个事务
variation-no-batching = 若每个事务一单
reason-survived = 在以下场景中未超卖：{ $faults }。
reason-no-fault = 本次运行只做了负载测试，采用前请先运行“flashlock faults”。
reason-throughput = 吞吐量为{ $rate }。
reason-client-bound = 该测量受压测客户端限制。
reason-processor-bound = 它受本机处理器限制。
reason-audit = 它只经过了负载测试；“flashlock audit” 可在故障下测试你自己的代码。
reason-cpu = 每单消耗 CPU { $cpu } µs。
reason-overtaken = 每场有 { $count } 名买家被后来者插队。
reason-unknown-durability = 持久性未知，请检查服务器配置。
reason-no-extra-server = 无需额外的服务器。
reason-extra-servers = 还需要部署 { $servers }。
objection-partial = 运行未完成，因此不作排名。
objection-not-valid = 运行无效，因此不作排名。
objection-violated = 在“{ $row }”中违反了不变量：{ $finding }。
objection-known-oversell = 已知会在 { $scenario } 中超卖。
objection-unfenced = 没有防护令牌时，持锁者在 COMMIT 前暂停即可能超卖。
objection-untested = 本次运行没有测试其租约过期时的行为。
objection-unproven = 安全性检查无法得出结论。
objection-not-measured = 本次运行没有可用于预测该活动的速率。
objection-queue = 最后一位买家将等待 { $wait } 秒，超过你要求的 p99（{ $limit } 毫秒）。
objection-default-wait = 最后一位买家将等待 { $wait } 秒。未设置 p99_ms 时，advise 允许 { $seconds } 秒。
objection-trusts-redis = Redis 丢失数据时它会超卖。
objection-unbatched = 服务默认批量下单，请使用 --batch-max 1,64 测量。
objection-durability = 断电可能丢失已确认的订单（持久性：{ $class }）。
objection-unfair = 不按到达顺序排队。
objection-no-failover = 本次运行没有场景表明它在某台服务器宕机时仍能继续销售。请使用带 --replicated 的运行，或用 --faults 添加。
objection-outage = 节点失效时它停售了 { $seconds } 秒，而你的买家最多可等待 { $limit } 秒。
variation-less-stock = 若库存为十分之一
variation-sustained = 若该速率持续 { $seconds } 秒
variation-more-stock = 若库存为十倍
variation-tolerate-loss = 若允许丢失最后一秒的订单
variation-all-servers = 若所有服务器均已在运维
variation-no-fairness = 若不要求先到先得
variation-no-failover = 若允许服务器故障时停售
variation-single-zone = 若只有一个可用区

## The reader's own sale

own-sale-load = 库存 { $units } 件，{ $seconds } 秒内 { $buyers } 名买家
own-sale-unbatched = 每个事务一单
own-sale-ordinary = 普通事务
own-sale-batched = 批量下单
own-sale-choice = 请使用 { $row }
own-sale-sold-out = { $seconds } 秒售罄。
own-sale-met-p99 = 满足 { $limit } 毫秒的 p99 要求。
own-sale-slow = 但其 p99 为 { $seconds } 秒；如不能接受，请设置 p99_ms。
own-sale-gave-up = 有 { $count } 名买家放弃。
own-sale-none = 没有候选方案满足全部要求
own-sale-none-holds = 没有方案能承受该活动
own-sale-prompt = 其 p99 为 { $seconds } 秒。
own-sale-repeated = 以下方案结果接近，因此其数据为 { $count } 场活动的平均值：{ $rows }。
own-sale-closest = 最接近的是 { $row }。{ $objections }
own-sale-fast-but = { $row } 足够快，但已被排除。{ $objections }
own-sale-overloaded = 本机无法产生所需的负载，因此无法给出推荐
own-sale-not-judged = 以下方案未作判定，因为本机发出请求最多晚了 { $delay } 毫秒：{ $rows }。请改用更大的机器，或用 k6 压测你的部署。
own-sale-time = 售罄用时
own-sale-unsold = 仅售出 { $units }
own-sale-winners = 抢到者
own-sale-losers = 未抢到者
own-sale-percentiles = p50 / p99（毫秒）
own-sale-risks = { $row } 仍可能出现的问题：{ $risks }。
own-sale-measured = 在本机实测：{ $facts }。停顿时间根据默认设置估算。
own-sale-repeat = 重新运行：{ $command }
own-sale-title = 活动详情
own-sale-note = 买家随机到达，互不等待。收到 503 后用同一个幂等键重试 { $patience } 秒；放弃的买家计为未抢到，延迟按该时长计。抢到者的延迟到订单落库为止。每个候选方案最多运行 { $limit } 秒。
risk-standby = 提升异步备库会丢失已确认的订单，并再次售出其库存
risk-ordinary = 如果进程在未结束的事务中暂停，销售会停顿，直到你自己的超时设置将其终止
risk-queue = Redis 丢失数据时，已受理但未落库的订单也会丢失
risk-gate = Redis 故障后、对账完成前，买家可能过早收到“已售罄”
risk-transaction = 进程在未提交的事务中暂停时，活动会{ $stall }
risk-holder = 持锁者暂停时，活动会{ $stall }

## The check command

check-count = 已检查 { $journals } 份日志（{ $events } 个事件）。
check-ok = 通过：该日志满足所有适用的不变量。
check-unknown = 无法判定：该日志缺少部分检查所需的数据。
check-violated = 失败：该日志违反了{ $invariants }。
live-check-setup = 活动 { $activity }，共 { $orders } 个订单：
live-check-violated = 违反：{ $findings }
live-check-changing = 无法判定：该活动仍在变化。请等负载结束后重新检查。
live-check-not-run = 以下各项需要买家收到的响应或直接访问服务器，因此未运行：{ $invariants }。

## Violations of invariants

finding-incomplete = 日志被截断或已损坏
finding-unbalanced = 切片扣减的库存与已确认的订单数不一致
finding-missing-gate = 日志缺少 Redis 预扣的最终状态
finding-missing-writes = 日志缺少库存写入记录
finding-missing-lock-events = 日志缺少锁事件
finding-gate-not-recorded = 未记录 Redis 预扣
finding-oversold = 库存 { $total } 件，却售出 { $sold } 件
finding-lost-update = { $writer } 将库存从 { $before } 改为 { $after }，覆盖了 { $buyers } 的扣减
finding-stock = 总库存 { $total } 件，剩余 { $available } 件，有效订单占用 { $sold } 件
finding-gate = Redis 中剩余 { $available } 件，另有 { $reserved } 个预扣没有对应订单
finding-duplicate-orders = 以下用户有多个有效订单：{ $users }
finding-lost-orders = 以下用户已确认的订单丢失或有误：{ $users }
finding-phantom-orders = 以下用户被拒绝或从未下单，却有订单：{ $users }
finding-events = 以下用户的订单事件缺失或重复：{ $users }
finding-nothing-sold = 一件未售出，剩余 { $available } 件
finding-false-sold-out = 返回售罄后仍有 { $count } 次购买成功，剩余 { $available } 件
finding-token-order = { $count } 次加锁的防护令牌没有递增
finding-stale-writes = { $count } 次携带过期防护令牌的写入被接受
finding-deadlines = { $count } 次加锁请求未在截止时间前返回
finding-responses = { $count } 个响应不符合 API 约定
