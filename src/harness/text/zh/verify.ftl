## Summary

verify-title = 锁验证：{ $name }
verify-setup = 锁库：{ $name } { $version }，后端 { $backend }，租约 { $lease } 毫秒。能力：{ $capabilities }。
verify-has-nothing = 未声明
verify-no-defect = 未发现缺陷
verify-defect = 该锁库存在缺陷
verify-defect-or-adapter = 该锁库或其适配器存在缺陷
verify-stopped = 运行在发现该缺陷后停止。使用 --keep-going 可继续运行其余检查和故障。
verify-result = 结果
verify-not-declared = 因适配器未声明所需能力而未测试的检查：{ $checks }。
verify-sales-with = { $guard }：{ $counts }。
verify-sales-safe = { $total } 次故障下的销售中有 { $count } 次安全
verify-sales-lease = { $count } 次遇到租约的局限
verify-sales-server = { $count } 次遇到服务器的局限
verify-sales-untested = { $count } 次无法测试
verify-inconclusive = 无法判定：未证实缺陷，但部分结果没有结论
verify-reason = { $check }：{ $finding }
verify-unfinished = 运行未完成即已停止。
verify-partial = 本次运行仅包含：{ $only }。
verify-lock-alone = 仅用锁
verify-fence-library = 加防护（锁库签发令牌）
verify-fence-database = 加防护（数据库签发令牌）
verify-limits = 局限不是缺陷：若租约在持锁者写入前到期，或服务器丢失了锁，正确的锁同样会超卖。防护令牌会拒绝这次写入。
verify-stall-crash = 持锁者崩溃后的阻塞时间：{ $ms } 毫秒。
verify-stall-reply = 响应丢失后的最长阻塞时间：{ $ms } 毫秒。
verify-throughput = 每秒加锁次数：单客户端 { $alone }，八个客户端争用一把锁时 { $contended }。最长等待 { $wait } 毫秒。
verify-pipe = 适配器管道使每个请求增加 { $us } 微秒，每次加解锁需要两个请求。

## Chapters

verify-findings = 发现的问题
verify-sales = 故障下的销售
verify-passed-checks = 通过的检查
verify-settings = 配置
verify-fact = { $field }：{ $value }
verify-method = 各项检查直接驱动三个适配器进程。故障场景在该锁库的保护下进行一次销售，故障期间有一位竞争者尝试购买。服务器故障和时钟故障使用 { $lease } 毫秒的租约。每个速率来自一秒的负载，争用时每次持锁 1 至 2 毫秒。未发现缺陷并不能证明锁库正确。

## Checks

verify-load = 负载下的互斥
verify-contention = 获取已被持有的锁
verify-crash = 崩溃后过期
verify-renewal = 续期
verify-stale-holder = 过期后恢复运行
verify-stale-release = 过期后释放
verify-lost-reply = 逐条命令丢失响应
verify-interleaving = 逐条命令暂停
verify-failed-request = 逐条命令失败
verify-late-reply = 逐条命令延迟响应
verify-retake = 他人获取并释放后恢复运行
verify-long-wait = 等待超过一个租约
verify-waiters = 等待者故障
verify-clock = 时钟错误
verify-quorum = 互不相交的少数派
verify-reentry = 可重入
verify-extend = 延长租约
verify-cancel = 逐条命令取消
verify-try-once = 不等待的加锁
verify-same-process = { $check }（同一进程内）
verify-position = { $operation } 的第 { $command } 条命令
verify-lost-reply-at = { $position }丢失响应
verify-pause-before = 在 { $position }之前暂停
verify-pause-after = 在 { $position }之后暂停
verify-dropped-at = { $position }被丢弃
verify-error-at = { $position }返回错误
verify-late-reply-at = { $position }延迟响应
verify-cancel-at = 在 { $position }期间取消
verify-waiter-timeout = 等待者超时
verify-waiter-cancel = 等待者被取消
verify-waiter-pause = 等待者暂停
verify-waiter-kill = 等待者被杀死
verify-extend-held = 延长仍持有的锁
verify-extend-taken = 延长已被他人持有的锁
verify-extend-released = 延长曾被他人持有的锁

## Verdicts

verify-is-defect = 缺陷
verify-blocks = 持锁者卡住时阻塞他人
verify-unaware = is_held 未察觉失锁
verify-fragile = 一次续期失败即失锁
verify-exits = 请求失败会导致进程退出
verify-needs-clocks = 需要时钟同步
verify-untested = 未测试
verify-lease-limit = 超卖 { $units } 件：租约的局限
verify-server-limit = 超卖 { $units } 件：服务器的局限
verify-unexplained = 超卖 { $units } 件：出乎预期
verify-why-pass = 锁的行为正确。
verify-why-blocks = 只要持锁进程存在，锁在租约到期后仍不释放，因此卡住的持锁者会阻塞他人。
verify-why-unaware = 锁已被他人获得，is_held 仍返回 true。
verify-why-fragile = 一次续期失败即导致失锁。锁库重试得太晚，或已通知失锁。
verify-why-exits = 请求失败时进程退出。其锁随后过期，与其他崩溃相同。
verify-why-clocks = 错误的时钟破坏了互斥。适配器已声明该锁库需要时钟同步。
verify-why-untested = 该项未测试，原因：{ $reason }。
verify-last-error = 锁库最后一次报告的错误：{ $error }
verify-why-unexplained = 销售超卖 { $units } 件，且无法用任何局限解释。
verify-why-unconfirmed = 故障未能确认，或销售未完成。
verify-why-unknown = 该检查无法判定，原因：{ $reason }。
verify-why-release = 锁库释放了他人的锁：C 在该持有者的租约内获得了锁。
verify-why-extension = 锁库延长了他人的锁：持有者已暂停，锁却在租约到期后依然存在。
verify-why-overlap = 服务器正常时，两个持有者同时拥有有效租约。
verify-why-no-expiry = 锁永不过期：已无人持有，租约到期很久后却仍被占用。
verify-why-renewal-stopped = 续期中止：服务器正常且持锁者仍在响应，锁却丢失了。
verify-why-not-released = 释放报告成功，锁却仍被占用。
verify-why-retaken = 锁库悄悄取回了已丢失的锁：B 曾在其间持有该锁，A 却声称一直持有。
verify-why-expired-grant = 长时间等待后，锁库授予了一把已经过期的锁。
verify-why-quorum = 法定人数过小：两个只能访问互不相交的少数派的持有者都获得了锁。
verify-why-inner-release = 可重入锁的内层释放解除了外层的持有。
verify-why-false-extension = 锁已丢失或并未延长，extend 却报告成功。
verify-why-fails = 锁库或其适配器在服务器正常时持续失败。
verify-why-wrong-lease = 锁库或其适配器设置的租约有误：实际 { $actual } 秒，应为 { $expected } 秒。

## Timeline events

verify-observer = 进程 C
verify-acquired = 加锁成功，至少有效至 { $until }
verify-refused = 加锁被拒
verify-releasing = 调用释放
verify-failed = 错误：{ $error }
verify-sent = 发送 { $command }
verify-request-held = 请求被拦住：{ $command }
verify-reply-held = 响应被拦住：{ $command }
verify-disconnected = 响应丢失，连接断开
verify-paused = 暂停
verify-resumed = 恢复
verify-killed = 被杀死
verify-is-held = is_held 返回 { $held }
verify-loss-reported = 已通知失锁
verify-key-extended = 键在到期后仍存在：{ $key }
verify-key-persistent = 键没有过期时间：{ $key }
verify-other-lock = 另一把锁：{ $action }
verify-waiting = 开始等待
verify-cancelled = 取消加锁
verify-extended = extend 返回 { $extended }
verify-request-dropped = 请求丢失，连接断开
verify-request-rejected = 改为收到错误
verify-reply-delivered = 收到响应
verify-clock-set = 时钟偏移设为 { $offset } 秒
verify-partitioned = 只能访问服务器 { $servers }
verify-recovered = 故障结束
verify-lease-measured = 其租约为 { $lease } 秒
