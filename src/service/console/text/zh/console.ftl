## Navigation and sign-in

page-activities = 活动
page-orders = 订单
page-refunds = 退款
page-dead-letters = 死信
page-docs = API
other-language = English
skip-navigation = 跳到正文
sign-in = 登录
sign-in-hint = 此服务需要运维令牌。
sign-out = 退出
operator-token = 运维令牌
token-hint = 即 --operator-token 的值或文件 flashlock.token 的内容，仅保存在当前标签页中。
token-wrong = 服务不接受此令牌。
token-not-operator = 此令牌有效，但不是运维令牌。

## States

loading = 正在加载…
connection-live = 已连接
connection-lost = 连接已断开
connection-error = 出错
disconnected-title = 无法连接服务
disconnected-read = 请检查服务是否在运行，以及网络是否正常。
disconnected-write = 无法确定请求是否已生效。
retrying = 正在自动重试。
retrying-stale = 正在自动重试。上次更新于 { $time }。
unexpected-error = 发生意外错误
not-found = 未找到
not-found-hint = 页面或活动不存在。如果设置了保留期，已结束的活动会被删除。
list-end = 没有更多记录。
alarm = 告警
unknown = 未知

## Common labels

retry = 重试
refresh = 刷新
read-at = 截至 { $time }
back = 返回
first-page = 第一页
previous-page = 上一页
next-page = 下一页
actions = 操作
activity = 活动
order = 订单
sku = SKU
units = 数量
stock = 库存
status = 状态
change = 变动
time = 时间

## Activities

activities-hint = 每个活动是一场秒杀。列表每秒更新。
all-phases = 全部
phase-empty = 没有处于该阶段的活动
phase-empty-hint = 请在上方选择其他阶段。
comparison = 对比测试
activities-empty = 还没有活动
activities-empty-hint = 新建一个活动即可开始销售。
phase = 阶段
phase-SCHEDULED = 未开始
phase-OPEN = 进行中
phase-PAUSED = 已暂停
phase-ENDED = 已结束
phase-CLOSED = 已关闭
available = 可售库存
sold = 已扣减
stock-left = { $left } / { $total }
order-rate = 每秒订单
backlog = 积压
rate-chart = 每秒订单数
minute-ago = 1 分钟前
now = 现在
tab-orders = 订单
tab-ledger = 库存流水
tab-reconciliation = 对账
tab-settings = 配置
pause = 暂停
pause-done = 已暂停购买。
resume = 恢复
resume-done = 已解除暂停。
close = 关闭活动
close-hint = 这将永久结束 { $name } 的销售，无法撤销。已有订单仍可支付。
close-done = 活动已关闭。
change-stock = 调整库存
change-stock-hint = 调整立即生效。已售出的库存无法移除。
change-stock-done = 库存已调整。
stock-add = 增加库存
stock-remove = 减少库存
stock-remove-async = 减少库存时，活动须已暂停或尚未开始，且没有积压。
place-order = 下单
place-order-hint = 这将代用户创建一笔真实订单。
place-order-done = 已下单：{ $status }

## Creating an activity

create-title = 新建活动
create-hint = 创建后只有库存和时间可以修改。
create-schedule = 时间与订单
create-advanced = 限流与批量
create-submit = 创建活动
sku-add = 添加 SKU
sku-remove = 移除
strategy = 策略
strategy-use-case = 适用场景
strategy-on-failure = 故障时
strategies-unavailable = 当前配置下不可用的策略：{ $count } 个

## Settings, by their JSON paths

opens-at = 开始时间
opens-at-hint = 按本地时区。留空表示立即开始。
closes-at = 结束时间
closes-at-hint = 留空表示开始后一天。
pay-window-s = 支付时限（秒）
pay-window-s-hint = 超时未支付的订单将被关闭。
units-per-user-max = 每人限购
units-per-user-max-hint = 一笔订单的最大数量。
booking = 下单方式
booking-sync = 同步
booking-sync-hint = 订单提交到数据库后才响应。
booking-async = 异步
booking-async-hint = 订单在 Redis 中排队，Redis 丢数据时订单也会丢失。
deduct = 扣减时机
deduct-on-order = 下单时扣减
deduct-on-order-hint = 未支付的订单占用库存。
deduct-on-payment = 支付时扣减
deduct-on-payment-hint = 支付时若已无库存，则需退款。
buckets = 分桶数
buckets-hint = 每个 SKU 的库存行数。留空为 16。
gate = 先在 Redis 中预扣
gate-hint = 由 Lua 脚本挡住超出库存的请求。
guard = 防护方式
guard-fence = flashlock 的防护机制
guard-fence-hint = 持锁者对库存行的认领仍有效时才能写入。仅有令牌并不够。
guard-lease = 租约检查
guard-lease-hint = 检查之后发生暂停仍可能超卖。
guard-none = 无防护
guard-none-hint = 持锁者超出租约后可能超卖。
lock-scope = 锁粒度
lock-scope-activity = 每个活动一把锁
lock-scope-activity-hint = 所有买家等待同一把锁。
lock-scope-sku = 每个 SKU 一把锁
lock-scope-sku-hint = 不同 SKU 可以并发销售。
lock-ttl-ms = 租约（毫秒）
lock-ttl-ms-hint = 持锁者崩溃后锁的保留时长。
lock-wait-ms = 等锁超时（毫秒）
lock-wait-ms-hint = 一次购买等待锁的最长时间。
lock-watchdog = 看门狗
lock-watchdog-hint = 在锁支持时自动续期。
batch-max = 批量大小
batch-max-hint = 一个事务最多处理的购买数。
limits = 默认限流
limits-hint = 限制每个用户的速率和活动的并发数。
rate-limits-per-user-rate-per-s = 每用户每秒请求数
rate-limits-per-user-rate-per-s-hint = 取代默认的速率限制。
rate-limits-per-user-burst = 每用户突发量
rate-limits-per-user-burst-hint = 每个用户的令牌桶容量。
rate-limits-per-sku-rate-per-s = 每 SKU 每秒请求数
rate-limits-per-sku-rate-per-s-hint = 留空表示不限。
rate-limits-per-sku-burst = 每 SKU 突发量
rate-limits-per-sku-burst-hint = 每个 SKU 的令牌桶容量。
rate-limits-shared = 在 Redis 中共享限额
rate-limits-shared-hint = 速率对所有进程合计生效。

## Orders

orders-hint = 按用户或订单 ID 查询所有活动中的订单。
order-id = 订单 ID
find-order = 查找订单
orders-empty = 没有订单
orders-empty-hint = 这里只列出已提交到数据库的订单。
search = 查询
search-empty = 请输入用户 ID 或订单 ID
search-empty-hint = 用户 ID 须完全匹配，区分大小写。订单 ID 可以是表格中显示的短 ID。
user = 用户
user-id = 用户 ID
items = 商品
created-at = 创建时间
status-ACCEPTED = 排队中
status-PENDING_PAYMENT = 待支付
status-PAID = 已支付
status-CLOSED = 已关闭
status-REJECTED = 已拒绝
reason-user = 已取消
reason-timeout = 支付超时
reason-refund = 退款
reason-sold-out = 已售罄
pay = 登记支付
pay-hint = 登记 { $user } 已完成支付。此后只能通过退款撤销。
provider = 支付渠道
transaction = 交易号
payment-APPLIED = 订单已支付。
payment-REFUND_DUE = 订单已无法支付，该笔款项需要退还。
payment-REFUNDED = 该笔交易已退款。
cancel = 取消订单
cancel-hint = 这将永久关闭 { $user } 的订单。
cancel-done = 订单已取消。
refund = 退款
refund-hint = 这将永久关闭 { $user } 的订单，并将其款项列入退款页面。
refund-done = 订单已关闭，款项待退还。
restock = 退回库存
restock-hint = 否则将从总库存中核销。

## Ledger and reconciliation

ledger-initial = 初始库存
ledger-deduction = 扣减
ledger-release = 释放
ledger-adjustment = 调整
ledger-correction = 修正
reason-added = 增加库存
reason-removed = 减少库存
reason-stock = 修正数据库计数
reason-gate = 修正 Redis 计数
reconciliation-hint = 订单占用与可售库存之和应等于总库存。
total = 总库存
held = 订单占用
in-redis = Redis 余量
balanced = 一致
unbalanced = 相差 { $units } 件
oversold = 超卖 { $units } 件
oversold-hint = 订单占用的数量超过了可售总量。“对账”标签页列出了订单与库存计数的对比。
gate-error = 无法读取 Redis
corrections = 最近的计数变动
reconcile = 立即对账
reconcile-hint = 这将覆盖与订单不符的库存计数，不会修改任何订单。
reconcile-done = 对账已完成。

## Refunds and dead letters

refunds-hint = flashlock 不处理资金。请先在支付渠道退款，再在此标记。
refunds-empty = 没有待退款项
refunds-empty-hint = 退款的订单，以及迟到或重复的支付会显示在这里。
paid-at = 支付时间
finish-refund = 标记为已退款
finish-refund-hint = 请确认 { $provider } 已退还交易 { $transaction }。该记录将永久移出此列表。
finish-refund-done = 退款已记录。
dead-letters-hint = 这些事件一直被接收方拒绝，重试次数已用尽。
dead-letters-empty = 没有死信
dead-letters-empty-hint = 没有事件用尽重试次数。
event = 事件
last-error = 最后的错误
replay = 重新投递
replay-hint = 这将再次向接收方发送该事件。
replay-done = 事件已加入队列。
replay-all = 全部重新投递
replay-all-hint = 这将再次向接收方发送所有死信，包括其他页中的死信。请先修复接收方。
replay-all-done = 已将 { $count } 个事件加入队列。
discard = 丢弃
discard-hint = 这将永久删除该事件。同一订单的后续事件将跳过它继续发送。
discard-done = 事件已丢弃。

## API documentation

docs-title = REST API
docs-hint = 接口按所需令牌分组。从本页发出的请求会真实生效。字段说明为英文。
docs-filter = 筛选
docs-no-match = 没有匹配的接口。
docs-token = Bearer 令牌
docs-token-hint = 留空则使用登录时的令牌（如已登录）。
docs-fields = 请求字段
docs-responses = 响应
docs-required = 必填
docs-range = { $minimum } 至 { $maximum }
docs-default = 默认 { $value }
docs-try = 在线调试
docs-body = 请求体
docs-send = 发送请求
docs-response = 响应
docs-headers = 响应头
