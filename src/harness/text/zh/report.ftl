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
damaged-journals = 以下日志被截断或已损坏：{ $files }。
qualified = { $name }（{ $qualifier }）
abbreviated = { $shown } 及另外 { $count } 项
durability = 持久性
fence-rejections = 防护令牌拒绝的写入
not-significant = 无显著差异
sold-out-heading = 售罄次数
void-trials = { $count } 次因服务器崩溃被排除

## Row names. Each message adds one qualifier to $row.

row-batch = { $row }，批量 { $size }
row-async = { $row }，异步
row-repeat = { $row }（A/A）
row-ramp = { $row }，阶梯加压
row-flow = { $row }，全流程
row-fault = { $row }：{ $fault }
row-unpaid = { $row }，订单超时

## Outcomes and verdicts

outcome-held = 通过：除对照组和故障场景中的预期结果外，没有违反任何不变量。
outcome-violated = 失败：有策略在负载下违反了不变量，或有故障场景的结果不符合预期。
outcome-unknown = 无法判定：部分检查缺少数据，或故障未能确认生效。
outcome-not-valid = 无效：对照组并非每次都超卖，该负载可能无法暴露竞态条件。
verdict-ok = 通过
verdict-safe = 安全
verdict-oversold = 超卖 { $units } 件
verdict-can-oversell = 可能超卖
verdict-not-applicable = 不适用
verdict-not-tested = 未做故障测试
verdict-unproven = 未证明
verdict-unknown = 无法判定
verdict-violated = 违反不变量
verdict-violated-count = 违反（{ $count }）

## Recommendation

summary-partial = 部分报告：运行未完成，因此不作排名
summary-partial-advice = 以下结果仅包含已完成的试验，请重新运行后再做决定。
summary-recommendation = 推荐：{ $row }
summary-no-recommendation = 无法给出推荐
summary-none-faster = 没有其他安全且持久的方案显著快于它 10% 以上。
summary-fewest-servers = 显著快 10% 以上的安全策略都需要更多服务器。
summary-not-compared = 本次运行无法比较所有吞吐量，未能比较的按简单程度排序。
summary-faster = 若需超过每秒 { $limit } 单，请使用 { $row }（实测每秒 { $rate } 单）。
summary-spikes = 若峰值超过每秒 { $limit } 单，请使用 { $row } 并开启异步下单：实测每秒受理 { $rate } 单，但落库前的持久性取决于 Redis。
summary-lock = 若需要独立于数据库的锁，请使用 { $row }。
summary-untested = { $row } 更快，但本次运行未对其做故障测试。
summary-faults = 部分场景本就应当超卖：它们使用了没有防护令牌的锁、提升了落后的备库，或植入了缺陷。
summary-problems = 失败或无法判定：{ $rows }。
summary-unbatched = 单/秒（逐单提交）
summary-batched = 单/秒（批量）
summary-pause = 进程暂停时
summary-servers = 依赖
summary-chart = { $metric }及 95% 置信区间
summary-fencing = 没有防护令牌（fencing token）时，持锁者暂停至租约过期，{ $total } 种锁中有 { $count } 种发生超卖。
summary-control = 对照组：库存 { $stock } 件，no-lock 最多售出 { $sold } 件，说明该负载能暴露竞态条件。
summary-control-capped = 压测客户端在售出两倍库存后即停止，因此该数值并非上限。
summary-weak-control = 对照组：no-lock 在 { $total } 次试验中仅有 { $count } 次超卖。
summary-precision = 精度：A/A 比值为 { $ratio }。在该噪声水平下，{ $percent }% 的差异才算显著。
summary-biased = 精度：两个相同配置的结果不一致（A/A 比值 { $ratio }），因此所有差异均不算显著。请在空闲的机器上重新运行。
summary-no-precision = 精度：区组太少，无法检验吞吐量差异。
summary-stall = 阻塞时长由默认配置推导，对应写库存前的暂停。最坏情况是在未提交的事务（如取消订单）中暂停，此时所有策略都会{ $stall }。
summary-skipped = 因未安装而跳过：{ $servers }。如需对比相关策略，请运行：apt install { $packages }
summary-gate-not-recorded = 有 { $count } 项试验由旧版本写入，未记录 Redis 预扣；其 S2 仅检查数据库。
summary-client-bound = 以下结果受压测客户端限制，服务的实际能力更高：{ $rows }。
summary-generator = 压测客户端未饱和，但最多占用了同一台机器的 { $cores } 个核。
summary-acceptance = 异步下单每秒受理：{ $rates }。表中只统计已落库的订单。
summary-omitted = 已省略 { $count } 行，使用 --verbose 查看全部结果。
summary-path = 完整报告：{ $path }
setup-processes = { $count } 个服务进程
setup-clients = { $count } 个并发客户端
setup-rate = 每秒 { $rate } 名买家
setup-cores = { $count } 核
setup-stand-in = { $database }（代替 MySQL）
chart-recommended = 推荐
chart-unsafe = 不安全
totals-safe = 安全的场景
totals-violated = 违反不变量
totals-unknown = 无法判定
totals-seeded = 检出的植入缺陷

## Decision table

decision-note = 一致性、吞吐量和 CPU 时间为实测值，阻塞时长由服务的默认配置推导，适用场景为一般性建议。锁名称后是其防护方式，用于防止租约过期的持锁者写入。
decision-throughput = 单/秒
decision-consistency = 一致性
decision-reliability = 可靠性：写入前暂停
decision-servers = 需运维的服务器
decision-cpu = 每单 CPU µs
decision-use-case = 适用场景
stalls-title = 最长阻塞时间及相关配置
stalls-note = 服务进程暂停时，其他买家被阻塞的时长。这些上限由服务的默认配置推导，并非实测。MySQL 没有空闲事务超时，行锁会保持到连接关闭。
stalls-before-write = 写入前暂停
stalls-worst = 事务未提交时暂停（最坏情况）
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
faults-details-note = 场景中的故障持续时间较短，且使用单独的租约配置，因此这些时间不代表生产环境的阻塞时长。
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
throughput-note = 闭环负载下的几何平均值及 95% 置信区间。若某买家收到“已售罄”，而比他晚到 5 毫秒以上的人却买到了，则计为被插队。
sales-title = 销量随时间的变化
sales-note = 每种策略取最小批量下的一次售罄试验。
throughput-x-axis = 距首个请求的秒数
throughput-y-axis = 售出件数
ranking-title = 差异的显著性
ranking-note = 相对于 { $reference } 的吞吐量及 95% 置信区间。结论来自按区组配对的对数 t 检验，并按配置数量做了 Bonferroni 校正。
ranking-ratio = 吞吐量比值
ranking-repeat = A/A 测试
ranking-biased = 未通过 A/A 校验
ranking-not-sold-out = 并非每次售罄
ranking-different-durability = 持久性等级不同
ranking-too-few-blocks = 区组太少
ranking-faster = 更快
ranking-slower = 更慢
latency-title = 延迟
latency-note = 开环负载，每秒 { $rate } 名买家。延迟从请求的计划发送时刻算起，到订单确认为止。仅当某分位数之上有至少 100 个样本时才显示。
latency-client-bound = 压测客户端未能按时发出请求，部分结果因此偏高。
capacity-title = 容量与延迟
capacity-note = 容量指 p99 延迟不超过 250 毫秒且队列不增长的最高到达速率，按 20% 的步长测得。其余各列为相应负载比例下的 p50 / p90 / p99（毫秒）；p99 样本不足时改用较低的分位数并注明。图中为 70% 负载。
capacity-heading = 容量（单/秒）
capacity-x-axis = 百分位
capacity-y-axis = 延迟（毫秒）
flow-title = 全流程
flow-note = 开启限流的售罄试验：每位买家都会支付，所有事件均投递到 webhook。投递时间从事件发生算起，到被接收为止。
sweep-title = 参数扫描
sweep-note = 售罄前每秒订单数随 { $parameter } 的变化。其余条件相同。
sweep-y-axis = 单/秒
cost-title = 每单的 CPU 与 I/O 开销
cost-note = 每单消耗的资源及 95% 置信区间。响应数为所有售罄试验的总和。
controls-title = 对照组
controls-note = 对照组不加锁。它必须发生超卖，才能说明负载足以暴露竞态条件。

## Method

validity-title = 方法
validity-note = 每个区组以随机顺序将各配置运行一次。首个策略运行两次（A/A 测试）以校验方法：若两次结果不一致，则所有差异均不采信。安全的配置先按额外服务器数量排序，再看吞吐量有无 10% 以上的显著差异，持平时选最简单的。
method-slices = 售罄试验用于检查安全性和公平性。吞吐量和 CPU 时间来自切片：在已预热的服务上短时间连续下单，计时到最后一单落库为止。
method-faults = 在故障场景中，代理将一个请求拦在指定步骤，同时注入故障。只有经独立观测确认故障生效，该场景才计入结果。
limitations-title = 局限
limitations-note = 压测客户端与服务运行在同一台机器上，默认还包括所有服务器，因此比值比绝对数值更有参考意义。“安全”仅表示在本次的负载和故障下没有违反不变量，并非形式化证明。闭环试验不报告延迟，因为协调遗漏会掩盖阻塞。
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
baseline-note = 各指标与基线的比值。变化超过 1.1 倍，且显著偏离机器漂移（取变化的中位数，至多 1.1 倍）时才计入。
baseline-median = 吞吐量比值的中位数为 { $ratio }。
baseline-shifted = 公共代码或机器状态发生了变化，重新运行基线即可区分。
baseline-no-slices = 只有一次运行包含吞吐量切片，因此改为对比售罄试验，其次数可能不足以下结论。请重新运行基线。
baseline-metric = 指标
baseline-ratio = 比值
baseline-improved = 变好
baseline-worse = 变差

## Advice

advice-ranked = 符合要求的方案（最优在前）
advice-ruled-out = 已排除的方案
advice-variations = 要求变化时的首选方案
advice-nothing = 无
reason-survived = 在以下场景中未超卖：{ $faults }。
reason-no-fault = 本次运行只做了负载测试，采用前请先运行“flashlock faults”。
reason-throughput = 每秒处理 { $rate } 单。
reason-client-bound = 该测量受压测客户端限制。
reason-cpu = 每单消耗 CPU { $cpu } µs。
reason-overtaken = 每场有 { $count } 名买家被后来者插队。
reason-booking-bound = 在该峰值下，订单落库是瓶颈。所有进程写的是同一份库存，增加进程帮助不大。
reason-sell-out = 按外推估计，售罄需要 { $seconds } 秒。
reason-scale-out = 售罄响应是瓶颈：{ $processes } 个进程每秒处理 { $rate } 个。按线性外推，该峰值约需 { $needed } 个进程。
reason-no-bottleneck = 该峰值未超过本次运行中 { $processes } 个进程的处理能力。
reason-unknown-durability = 持久性未知，请检查服务器配置。
reason-no-extra-server = 无需额外的服务器。
reason-extra-servers = 还需要部署 { $servers }。
reason-zones-not-measured = 未测量跨可用区延迟的影响，请加上 --vary rtt_ms=0.5,1,2 运行。
reason-tied = 吞吐量与 { $rows } 无显著差异。
objection-partial = 运行未完成，因此不作排名。
objection-not-valid = 运行无效，因此不作排名。
objection-violated = 在“{ $row }”中违反了不变量：{ $finding }。
objection-known-oversell = 已知会在 { $scenario } 中超卖。
objection-unfenced = 没有防护令牌时，持锁者在 COMMIT 前暂停即可能超卖。
objection-untested = 本次运行没有测试其租约过期时的行为。
objection-unproven = 安全性检查无法得出结论。
objection-not-sold-out = 并非每次试验都售罄。
objection-not-measured = 未测量吞吐量。
objection-too-slow = 按每秒 { $rate } 单计算，最后一名买家需等待 { $wait } 秒。
objection-unbatched = 服务默认批量下单，请使用 --batch-max 1,64 测量。
objection-durability = 断电可能丢失已确认的订单（持久性：{ $class }）。
objection-unfair = 不按到达顺序排队。
objection-unfair-measured = 不保证先到先得：每场有 { $count } 名买家被后来者插队。
objection-no-failover = 本次运行没有场景表明它能在一台服务器宕机时继续销售。
variation-less-stock = 若库存为十分之一
variation-more-stock = 若库存为十倍
variation-tolerate-loss = 若允许丢失最后一秒的订单
variation-all-servers = 若所有服务器均已在运维
variation-no-fairness = 若不要求先到先得
variation-no-failover = 若允许服务器故障时停售
variation-single-zone = 若只有一个可用区

## The check command

check-count = 已检查 { $journals } 份日志（{ $events } 个事件）。
check-ok = 通过：该日志满足所有适用的不变量。
check-unknown = 无法判定：该日志缺少部分检查所需的数据。
check-violated = 失败：该日志违反了{ $invariants }。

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
