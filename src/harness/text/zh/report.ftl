### Messages that the code names with the `text!` macro.

report-title = 限量抢购方案对比

## Punctuation

separator-list = ，
separator-clauses = ；
separator-sentences = {""}

## Shared labels

client-bound = 受买家端限制
count-of-total = { $count } / { $total }
damaged-journals = 以下日志被截断或已损坏：{ $files }。
qualified = { $name }（{ $qualifier }）
abbreviated = { $shown } 及另外 { $count } 项
durability = 应答持久性
fence-rejections = 被防护令牌拒绝
not-significant = 无法区分
sold-out-heading = 售罄次数
void-trials = { $count } 次有服务器退出

## Row names. Each message adds one qualifier to $row.

row-batch = { $row }，批量 { $size }
row-async = { $row }，异步
row-repeat = { $row }（重复）
row-ramp = { $row }，阶梯
row-fault = { $row }, { $fault }
row-unpaid = { $row }，未付款

## Outcomes and verdicts

outcome-held = 通过：除对照组和故障场景中的预期结果外，没有违反任何不变量。
outcome-violated = 失败：有策略在负载下违反了不变量，或有故障场景的结果不符合预期。
outcome-unknown = 无法判定：部分检查缺少数据，或故障未能确认生效。
outcome-not-valid = 无效：对照组并非每次都超卖，该负载可能无法暴露竞态条件。
verdict-ok = 成立
verdict-not-tested = 未测试
verdict-unproven = 未证明
verdict-unknown = 未知
verdict-violated = 违反
verdict-violated-count = 违反({ $count })

## Recommendation

summary-title = 该选哪种方案？
summary-partial = 部分报告：运行未完成，因此不作排名
summary-quick-profile = 这是快速运行：做决定前请用 standard 再跑一次。
summary-recommendation = 建议选用 { $row }：{ $reasons }。
summary-under-load = 人群抢购时
summary-under-faults = 故障下
summary-throughput = 单/秒
summary-latency = 70 % 负载 p50 / p99 毫秒
summary-cpu = 每单 CPU µs
summary-fairness = 公平性
summary-recovery = 恢复秒数
summary-servers = 另需运维
summary-safe = 成立
summary-survived = { $count } / { $total } 项成立
summary-oversold = 超卖 { $units }

## Decision table

decision-title = 教科书式对比
decision-note = 除末列外均来自本次运行。
decision-throughput = 并发：单/秒
decision-consistency = 一致性
decision-reliability = 可靠性：经受住的故障
decision-complexity = 复杂度：数据库之外的命令数
decision-use-case = 适用场景
decision-safe-under-faults = 成立，故障下亦然
decision-safe-under-load = 人群抢购时成立

## Safety

violations-title = 违反了什么？
violations-note = 取最差的一次试验。运行 `flashlock check { $dir }` 可查看相关事件。
invariants-title = 检查了哪些承诺？
invariants-note = { $definitions }。
invariants-definition = { $id }：{ $statement }
fault-at-point = { $fault }（{ $point } 时）
fault-explanation = { $response }：{ $reason }
faults-title = 出故障时会怎样？
faults-note = { $count } / { $total } 项符合预期。一名买家停在购买的某一步，此时发生故障。其他买家买到、等待或被挡在外面，随后故障恢复。违反(n)：多卖了 n 件。运行 `flashlock faults NAME` 可重放某一格。
faults-verdict = 结论
faults-explanation = 服务器对该买家的答复及原因
faults-throughput = 故障期间单/秒
faults-recovery = 到有人买到的毫秒数
faults-as-expected = 符合预期
faults-slow-recovery = 不符合预期：太久无人买到
faults-wrong-result = 不符合预期：不是 { $expected }
faults-undecided = 未知：故障未生效
timelines-title = 故障随时间变化
timelines-legend = 各单元随时间变化：灰色为故障，横条为持锁者，短线为订单

## Performance

throughput-title = 速度如何？
throughput-note = 各区组的几何平均值，附 95 % 区间。并非每次都售罄的行不给出数值。
throughput-x-axis = 距首次点击的秒数
throughput-y-axis = 一个区组内售出件数
ranking-title = 哪种卖得更快？
ranking-note = 同一区组内售出速度与 { $reference } 之比。差异必须大于该方案与自身的差异。
ranking-ratio = 速度倍数
ranking-repeat = 与自身相比
ranking-not-sold-out = 并非每次售罄
ranking-different-durability = 持久性等级不同
ranking-too-few-blocks = 区组太少
ranking-faster = 更快
ranking-slower = 更慢
latency-title = 买家要等多久？
latency-note = 每秒到来 { $rate } 名买家，不论应答如何。从买家预定时刻到得知订单的应答。分位数之外至少有 100 个样本，否则不给出。
latency-client-bound = 受买家端限制：买家请求发出过晚。
capacity-note = 容量指 100 名买家中有 99 名等待不超过 250 毫秒且队列不增长的最高速率。其旁为相应负载比例下从预定时刻算起的 p50 / p90 / p99 毫秒。p99 样本不足时，给出样本足够的最高分位数。图为 70 % 负载。
capacity-heading = 最高单/秒
capacity-x-axis = 买家百分比
capacity-y-axis = 最长等待毫秒
sweep-title = 受什么影响？
sweep-note = 售罄前每秒订单数随 { $parameter } 的变化。其余条件相同。
sweep-y-axis = 售罄前单/秒
cost-title = 一单的成本是多少？
cost-note = 售罄前每单的工作量，以及没有结果的应答。各区组的几何平均值及 95 % 区间。
controls-title = 对照组
controls-note = 它们没有锁。若它们超卖，说明该负载能发现不安全的方案。

## Method

validity-title = 本次运行能支撑决定吗？
validity-note = 做决定需要对照组超卖，且首个方案与自身速度相近。
validity-control = 无锁售卖中超卖的次数
validity-a-a-ratio = 首个方案与自身之比
validity-blocks = 区组
validity-client-bound = 受买家端限制的行
validity-disturbed = 有服务器退出的行
validity-none = 无
environment-title = 在哪里运行？
environment-note = 按要求的选项，以及机器和服务器自己的报告。
reproduce-title = 如何重复？
reproduce-run = 同样的运行
reproduce-report = 本报告
reproduce-check = 结论背后的事件
reproduce-advise = 按其他要求选择

## Comparison with a baseline

baseline-title = 与基准运行相比如何？
baseline-note = 各数值与基准之比。差异必须大于两次运行中同一方案与自身的差异。
baseline-metric = 数值
baseline-ratio = 倍数
baseline-improved = 变好
baseline-worse = 变差

## Advice

advice-ranked = 符合要求的方案（最优在前）
advice-ruled-out = 已排除的方案
advice-variations = 要求变化时的首选方案
advice-nothing = 无
reason-survived = 在以下场景中未超卖：{ $faults }。
reason-throughput = 每秒处理 { $rate } 单。
reason-client-bound = 该测量受压测客户端限制。
reason-cpu = 每单消耗 CPU { $cpu } µs。
reason-unknown-durability = 持久性未知，请检查服务器配置。
reason-no-extra-server = 无需额外的服务器。
reason-extra-servers = 还需要部署 { $servers }。
reason-zones-not-measured = 未测量跨可用区延迟的影响，请加上 --vary rtt_ms=0.5,1,2 运行。
reason-tied = 吞吐量与 { $rows } 无显著差异。
objection-partial = 运行未完成，因此不作排名。
objection-not-valid = 运行无效，因此不作排名。
objection-violated = 在“{ $row }”中违反了不变量：{ $finding }。
objection-known-oversell = 已知会在 { $scenario } 中超卖。
objection-untested = 本次运行没有测试其租约过期时的行为。
objection-unproven = 安全性检查无法得出结论。
objection-not-sold-out = 并非每次试验都售罄。
objection-not-measured = 未测量吞吐量。
objection-too-slow = 按每秒 { $rate } 单计算，最后一名买家需等待 { $wait } 秒。
objection-durability = 断电可能丢失已确认的订单（持久性：{ $class }）。
objection-unfair = 不保证先到先得。
objection-unfair-measured = 不保证先到先得（Jain 指数：{ $index }）。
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
