## Summary

verify-title = 锁验证：{ $name }
verify-setup = 锁库：{ $name } { $version }，后端 { $backend }，租约 { $lease } 毫秒。能力：{ $capabilities }。
verify-has-renewal = 自动续期
verify-has-tokens = 防护令牌
verify-has-notification = 失锁通知
verify-has-nothing = 未声明
verify-no-defect = 未发现缺陷
verify-defect = 该锁库存在缺陷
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
verify-same-process = { $check }（同一进程内）
verify-position = { $operation } 的第 { $command } 条命令
verify-lost-reply-at = { $position }丢失响应
verify-pause-before = 在 { $position }之前暂停
verify-pause-after = 在 { $position }之后暂停

## Verdicts

verify-is-defect = 缺陷
verify-blocks = 持锁者卡住时阻塞他人
verify-unaware = is_held 未察觉失锁
verify-lease-limit = 超卖 { $units } 件：租约的局限
verify-server-limit = 超卖 { $units } 件：服务器的局限
verify-unexplained = 超卖 { $units } 件：出乎预期
verify-why-pass = 锁的行为正确。
verify-why-blocks = 只要持锁进程存在，锁在租约到期后仍不释放，因此卡住的持锁者会阻塞他人。
verify-why-unaware = 锁已被他人获得，is_held 仍返回 true。
verify-why-unknown = 该检查无法判定，原因：{ $reason }。
verify-why-release = 锁库释放了他人的锁：C 在该持有者的租约内获得了锁。
verify-why-extension = 锁库延长了他人的锁：持有者已暂停，锁却在租约到期后依然存在。
verify-why-overlap = 服务器正常时，两个持有者同时拥有有效租约。
verify-why-no-expiry = 锁永不过期：已无人持有，租约到期很久后却仍被占用。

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
