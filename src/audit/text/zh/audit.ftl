# `flashlock audit` 的报告。

audit-title = { $name } 的审计
audit-setup = flashlock audit：{ $name }，{ $place }。计划 { $planned } 次试验，{ $seconds } 秒内运行了 { $ran } 次。
audit-on-database = { $database }，{ $count } 个进程
audit-on-target = 运行中的部署（{ $count } 个 URL）
audit-no-defect = ✓ 未发现缺陷
audit-with-reservations = ! { $reservations }
audit-with-warning = 没有缺陷，但有警告。{ $symptom }。
audit-only-accepted = 除已接受的发现外没有缺陷。
audit-coverage = 部分通过：{ $planned } 次试验中只测试了 { $tested } 次。
audit-inconclusive = ? 无法判定
audit-more-findings = 完整报告中还有 { $count } 项发现
audit-finding-names = 各项发现在 --accept 中的名称：{ $names }。
audit-replay = 重现第一项发现：{ $command }
audit-experiments = 实验

## 实验

audit-rush = 抢购
audit-interleaving = 交错执行
audit-critical-section = 临界区
audit-double-click = 重复点击
audit-second-order = 同一用户再次下单
audit-double-cancel = 重复取消
audit-double-pay = 重复支付
audit-cancel-pay = 取消与支付并发
audit-cancel-buy = 取消与购买并发
audit-lost-reply = 响应丢失
audit-failed-request = 命令失败
audit-kill = 进程被杀
audit-redelivery = 重复投递
audit-restart = 订单排队时重启
audit-sequence = 顺序执行
audit-lease = 租约过期

## 结论

audit-verdict-line = { $symbol } { $verdict }：{ $experiments }
audit-verdict-pass = 通过
audit-verdict-partial = 仅部分测试，没有发现
audit-tested-trials = { $planned } 次中的 { $tested } 次
audit-tested-flows = { $planned } 个流程中的 { $tested } 个
audit-verdict-not-found = 尝试 { $tries } 次未发现
audit-verdict-defect = 缺陷
audit-verdict-limit = 租约的固有局限
audit-verdict-warning = 警告
audit-verdict-doubt = 无法判定（{ $reason }）
audit-verdict-unconfirmed = 只出现一次
audit-verdict-not-run = 未运行
audit-verdict-cut-short = 未测完所有写入就已结束
audit-verdict-unreached = 未测试，买家 A 没有到达任何位置，或买家 B 没有参与
audit-needs-proxies = 使用 --target 时无法进行
audit-needs-promise = 需要 one_order_per_user，以及幂等键或多个步骤；其他每人限购数量不在测试范围内
audit-needs-lease = 未观察到 Redis 租约
audit-needs-queue = 未观察到适用的队列
audit-needs-steps = 未知，文件中没有相应的步骤或账目
audit-needs-positions = 购买流程中没有可暂停的位置
audit-needs-acknowledgement = 消费者确认消息过晚，或从不确认
audit-not-covered = 本次运行未覆盖以下内容。
audit-background = – 没有任何试验暂停过或注入过故障的后台任务：{ $command }
audit-negative-counter = – 计数器低于零，可能由被拒绝的购买造成：left 最低为 { $left }
audit-more-gaps = – report.json 中还有 { $count } 项
audit-has-unjudged = 未发现缺陷，但有试验无法判定。
audit-unjudged = “{ $experiment }”的一次试验无法判定，原因：{ $reason }。
audit-unjudged-books = 结束时，库存 { $stock } 件，售出 { $sold } 件，剩余 { $left } 件。
audit-unjudged-sold = 结束时，库存 { $stock } 件，售出 { $sold } 件。
audit-unjudged-symptom = 否则这会被判为 { $name }。
audit-unbalanced = 这些数量对不上。可以添加一个触发同样工作的操作来测试它。
audit-column-tested = 已测试
audit-column-untested = 未到达
audit-column-inconclusive = 无法判定
audit-column-left-out = 未运行
audit-untested = 有 { $count } 次试验未测试，因为买家 A 没有到达其位置，或买家 B 因会话或限流（429）被挡在门外。
audit-untested-writes = --strict 要求测试对账目的写入，其中 { $count } 次试验没有结果。
audit-untested-messages = 商店的队列没有代理，因此未测试其消息，只测试了消费者的命令。
audit-throttled = 审计因状态码 429 等待了 { $seconds } 秒。放宽商店的限流可以测试更多。
audit-slow-table = 重置较慢，最大的表是 { $name }，有 { $rows } 行。请减少数据，或使用 reset = "none"。
audit-left-out = 受 { $seconds } 秒时限所限，有 { $count } 次试验未运行。
audit-left-out-writes = 受时限所限，有 { $count } 次针对账目写入的试验未运行。
audit-whole-plan = 完整计划约需 { $seconds } 秒，请把 --time-max-s 设得比它更大。
audit-raise-limit = 可用 --time-max-s 提高时限。
audit-untested-queues = 商店的部分消息未经测试。
audit-silent-queues = 以下队列的消费者从未收到消息（例如位于延迟队列之后），因此未经测试：{ $queues }。请添加一个发布该消息的操作。
audit-scheduled-messages = 消费者一直不确认 { $queues } 的消息（Celery 在任务的 countdown 结束前就是如此），因此其后续处理未经测试。可以用一个操作立即运行该任务。
audit-kept-messages = 消费者处理完 { $queues } 的消息后仍不确认，因此商店必须在试验之间重启。更早确认可以测试更多。
audit-unfinished = 运行未完成，部分试验缺失。
audit-ignores-redis = 商店没有向提供给它的 Redis 发送任何命令。

## 发现

audit-finding = { $symptom }（{ $experiment }，{ $runs } 次运行中出现 { $occurrences } 次）
audit-in-purchase = 购买时{ $experiment }
audit-in-cancellation = 取消时{ $experiment }
audit-in-payment = 支付时{ $experiment }
audit-defect = ✗ { $finding }
audit-limit = ! 租约的固有局限。{ $finding }
audit-warning = ! 警告。{ $finding }
audit-accepted = ! 已接受。{ $finding }
audit-unconfirmed = ? 未能重现。{ $finding }
audit-follows-faults = ? 重启后未能重现，原因可能是更早试验中的故障。{ $finding }
audit-oversold = 超卖：库存 { $stock } 件，售出 { $sold } 件
audit-missing-order = 丢单：已确认的订单不在账目中
audit-books-disagree = 库存与订单不一致：库存 { $stock } 件，售出 { $sold } 件，剩余 { $left } 件
audit-stranded = 误报售罄：{ $stock } 件中有 { $count } 件无人能买到
audit-missing-payment = 支付丢失：已确认的支付不在账目中
audit-duplicate-order = 重复下单：一个买家有两个订单
audit-duplicate-payment = 重复支付：一个订单有两笔支付
audit-paid-and-cancelled = 同一订单的支付和取消都成功了，而顺序执行时两者互相拒绝
audit-failed-step = 原本可用的步骤在剩余 { $left } 件时失败
audit-false-refusal = 误拒：还剩 { $left } 件时，买家像售罄时一样被拒绝
audit-stuck-consumer = 消费者卡住：不断重复“{ $command }”
audit-deadlock = 数据库死锁
audit-server-error = 未注入故障却出现服务器错误：{ $response }
audit-crash = 商店的一个进程退出
audit-crash-after = “{ $command }”处发生故障后，商店的一个进程退出了
audit-no-answer = 没有结果：一次购买既未成功也未被拒绝，最后的响应是 { $response }
audit-no-recovery = 商店未能从“{ $command }”处的故障中恢复，已被重启：{ $problem }
audit-quantity = 参与竞争的每个买家订购了 { $count } 件。
audit-sold-late = 随后的买家又买到 { $count } 件。
audit-long-hold = A 一直被暂停到 B 不再等待它的锁。
audit-window = 窗口从“{ $after }”之后开始，持续到“{ $until }”（观察到 { $count } 个位置）。
audit-window-from-start = 窗口从流程开始持续到“{ $until }”（观察到 { $count } 个位置）。
audit-also-in = 也出现在：{ $experiments }。

## 修复方法

audit-remedy-conditional-update = 库存的检查和写入分两步进行，且没有所有进程共享的锁。请把检查放进写入语句（UPDATE … SET stock = stock - n WHERE stock >= n），仅在影响行数不为 0 时创建订单。
audit-remedy-row-count = UPDATE 没有影响任何行，购买却继续进行。请检查影响行数，为 0 时回滚。
audit-remedy-commit-first = 锁在事务提交之前就释放了。请在持锁期间提交；使用 Spring 时，应在 @Transactional 方法之外加锁。
audit-remedy-script = 对 Redis 的读取和修改是两条命令。请在一个 Lua 脚本中检查并扣减，或者根据 DECR 的返回值判断。
audit-remedy-last-request = 检查库存的请求早于扣减库存的请求。请在扣减时用条件 UPDATE 或在行锁下再次检查。
audit-remedy-transition = 两个请求都修改了同一个订单。请给每次状态变更加上条件（UPDATE … WHERE state = 'pending'），仅在影响行数不为 0 时回补库存或记录支付。
audit-remedy-relative = 回补和扣减互相覆盖。请使用相对修改（stock = stock + 1），或让两者持有同一把锁。
audit-remedy-unique-key = 请在用户或幂等键上建立唯一键，冲突时返回已有的记录。
audit-remedy-reconcile = 故障后有一件商品既不在库存中，也不属于有效订单。请在订单确定失败或结束后归还，并定期按订单对账。
audit-remedy-unknown-outcome = 故障使库存与订单不再一致。请在同一个事务中写入两者，把 COMMIT 的错误视为结果未知，并使重试幂等。
audit-remedy-fence = 任何租约都无法避免这一点。请用条件 UPDATE 或版本号检查，让数据库拒绝迟到的写入。
audit-remedy-lock-order = 请按固定顺序（例如按 id）锁定行，并重试被数据库中止的事务。
audit-remedy-check-lock = 请求没有拿到锁却继续执行。请检查 tryLock 的返回值，为 false 时拒绝请求。
audit-remedy-retry-conflict = 条件 UPDATE 遇到并发修改，却被当作售罄。请重试，或只以库存为条件（stock >= 1）。
audit-remedy-deduplicate-first = 同一用户的两个请求都扣了库存，却只生成一个订单。请在同一个脚本或事务中检查用户并扣减，或回补重复请求的库存。
audit-remedy-acknowledge-after-commit = 消息在订单保存之前就离开了队列。请在提交之后才确认，出错时重新入队。使用 Redis 列表时，请用 BLMOVE 和 LREM。
audit-remedy-idempotent-consumer = 消息被投递两次，两次都修改了账目。请在同一事务中把消息 id 写入唯一键，遇到重复时只确认、不再处理。
audit-remedy-idempotent-command = Redis 执行了命令但响应丢失，客户端又发送了一次。请对该命令关闭客户端重试，或改用记录订单 ID 的脚本，把重复调用视为同一次成功。
audit-remedy-mark-with-order = 订单丢失了：消费者在保存订单前先在 Redis 中设置了键，第二次投递发现该键后跳过了消息。请在订单所在的事务中用唯一键记录消息 ID。
audit-remedy-read-pending = 消息既未确认，也未再次投递。请在出错后重新入队，并在启动后读取待处理消息（从 0 开始的 XREADGROUP，或 XAUTOCLAIM）。
audit-remedy-dead-letter = 消费者不断重试无法成功的消息。请把唯一键冲突视为成功，其他消息重试几次后转入死信队列。
audit-remedy-confirm-publish = 消息没有进入队列，订单却已确认。请等待发布确认，在此之前把预留记录保存在发件箱中。
audit-remedy-keep-queued-units = 订单还在排队时，启动中的进程覆盖了 Redis 计数器。数据库库存仍包含排队中的订单，请只在计数器不存在时设置（SET NX）。
audit-remedy-consume-cart = 同一个购物车被结算了两次。请在创建订单的事务中关闭购物车（UPDATE cart … WHERE state = 'open'）并检查影响行数，或为订单的购物车 id 建唯一键。
audit-remedy-sum-lines = 同一商品的每一行都被单独与库存比较。请先按商品合计数量，或对每一行使用条件 UPDATE 扣减。
audit-remedy-check-quantity = 最后一步占用的数量超过了剩余库存。凡是增加有效订单数量的步骤，都应按条件扣减（WHERE stock >= quantity），否则拒绝。
audit-remedy-take-stock = 某一步增加了有效订单的数量，却没有如数扣减库存。请在同一事务中如数扣减，库存不足时拒绝该操作。
audit-remedy-take-once = 某一步扣减的库存多于订单增加的数量。请记录每个订单已占用的数量，只扣减差额。
audit-remedy-return-stock = 某一步减少了订单的数量，却没有如数归还库存。请在同一事务中归还每一行的数量。如果本就不应归还，请为该操作加上 restocks = false。
audit-remedy-return-only-taken = 某一步归还了订单从未占用或已经归还的库存。请记录每个订单已占用的数量，只归还这一部分。
audit-remedy-undo-refused-step = 某一步没有成功，却改变了账目。请先检查再写入，或撤销它已写入的每一行。
audit-remedy-clear-sold-out = 库存已归还到计数器，买家却仍被拒绝。归还库存时，请同时更新售罄标记或缓存的数量。
audit-remedy-unknown = 时间线没有显示常见的原因，因此不给出修复建议。
audit-remedy-error = 请在运行目录的商店日志中查找错误。竞争失败应以拒绝结束；命令失败后，进程应继续运行并重新连接。

## 时间线

audit-lane-a = 进程 A
audit-line = { $lane }  { $event }
audit-in-process = [{ $process }] { $event }
audit-succeeded = 成功
audit-refused = 被拒绝
audit-failed = 失败
audit-timed-out = 超时
audit-event-held = 被暂停
audit-event-released = 继续
audit-event-blocked = 等待
audit-event-lease = 租约过期
audit-event-reply-lost = 下一条命令的响应丢失
audit-event-request-failed = 下一条命令未执行并收到错误
audit-event-killed = 在下一条命令之前被杀
audit-event-restarted = 重新启动
audit-event-requeued = 消息被放回队列
audit-event-tables-locked = 继续执行到第一次写入，并被审计阻塞
audit-event-exited = 退出

## 速度

audit-blocks = 一次购买从“{ $start }”到“{ $end }”会阻塞其他购买，其间有 { $count } 次往返。
audit-first-request = 第一个请求
audit-ceiling = 往返时间为 1 ms 时，单个商品每秒最多约售出 { $rate } 单（估算值）。
audit-section-retries = 购买在被其他购买抢先后会重试，因此高并发下的实际速率会低得多。
audit-section-incomplete = 部分位置未尝试，临界区可能更长。
audit-section-unknown = 临界区未知：A 没有阻塞 B，但部分位置未尝试或未到达。
audit-no-critical-section = A 在任何位置都没有阻塞 B。如果库存被分桶，它仍可能阻塞其他买家。

## 方法

audit-method = 商店的两个副本运行在代理之后。买家 A 或其订单的消费者在某条命令或消息之前、或在两个请求之间被暂停，随后遇到故障，或由买家 B 使用另一个副本。随后的买家买走剩余库存，再将账目与库存和响应比对。每项已确认的发现都在同一位置至少出现两次。通过仅涵盖两个买家在已尝试位置上的一次暂停或故障，不涵盖故障切换、其他商品或没有代理的服务器。速度上限只计算往返，服务器自身的耗时会使实际速率更低。
audit-method-target = 买家同时向运行中的部署发送请求，随后的买家买走剩余库存。没有任何请求被暂停，因此只有请求恰好相遇时竞争才会显现。通过表示在这些尝试中未发现问题。

## Walks

audit-walk = 随机游走
audit-second-tab = 第二个标签页
audit-actions = 操作竞争
audit-needs-cart = 需要 one_order_per_cart
audit-conflicting-actions = 两个操作都成功了，但无论按哪种顺序执行都得不到这个结果
audit-broken-invariant = 不变量被破坏：{ $names }
audit-duplicate-cart = 重复订单：一个购物车生成了两个订单
audit-in-sequence = 无竞争的 { $count } 步序列
audit-against = “{ $held }”与“{ $rival }”竞争
audit-step = { $number }. { $action } → { $books }
audit-step-races = 与下一步并发
audit-step-start = 初始库存为 { $stock }。
audit-step-start-of = { $product } 的初始库存为 { $stock }。
audit-sold = 已售 { $count }
audit-held = 预占 { $count }
audit-left = 剩余 { $count }
audit-product = 商品 { $id }
audit-units-of = { $product } × { $count }
audit-move-purchase = 买家 { $buyer } 购买 { $lines }
audit-move-continue = 买家 { $buyer } 继续购买
audit-move-resend = 重发买家 { $buyer } 的“{ $name }”请求
audit-move-second-tab = 买家 { $buyer } 再次结算同一个购物车
audit-move-sell-out = 新买家买走剩余库存
audit-move-on-order = 对买家 { $buyer } 执行“{ $name }”
audit-move-on-stock = 执行“{ $name }”
audit-move-pause = { $action }，在第 { $step } 个请求之前停下
audit-cause = 第 { $step } 步（“{ $name }”）使剩余库存变化了 { $actual }，而应为 { $expected }。
audit-not-shortest = 缩减未完成，可能还有更短的序列。
audit-rows = “{ $name }”返回的行（{ $count }）：{ $rows }。
audit-walked = 随机游走共 { $steps } 步（--seed { $seed }）。成功次数：{ $counts }。
audit-unraced = 仅按顺序测试过的操作：{ $names }。
audit-broken-before = “{ $name }”在游走开始时已返回行，因此只计入新增的行。
audit-action-failed = “{ $name }”从未成功，因此未被测试。最后一次尝试：{ $response }
audit-action-one-process = 暂停“{ $name }”的竞争未经测试，因为运营人员的登录只在一个进程中有效。请把登录作为该操作的第一步。另一个进程的响应：{ $response }
audit-action-untried = “{ $name }”从未运行，因此未被测试。可能是时间不足、缺少捕获的值，或在 --target 下需要 HTTP 以外的步骤。
audit-action-succeeded = “{ $name }”尝试 { $tries } 次，成功 { $count } 次。
audit-untested-actions = 未发现缺陷，但以下操作未被测试：{ $names }。
audit-last-commands = 最后一个请求的命令
audit-raced-commands = 竞争的时间线
audit-column-step = 步骤
audit-column-request = 请求
audit-column-sold = 已售
audit-column-held = 预占
audit-column-left = 剩余
audit-column-total = 总量
audit-column-tried = 尝试
audit-column-succeeded = 成功
audit-column-changed = 改变账目
audit-column-raced = 竞争次数
audit-method-walk = 最多四位买家和运营者逐个发送请求，每个请求之后都核对账目。失败的序列会被缩减并重复，之后的游走会避开其中的一个操作。
audit-raced-as-actions = 库存在支付时扣减，因此由重复点击和操作竞争代替

## 运行进度，输出到标准错误

progress-stopped = 已停止
progress-walking = 正在随机游走（--seed { $seed }）
progress-trials = 试验
