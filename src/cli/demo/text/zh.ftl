## Runs

run-none = 尚未运行
run-none-hint = 每次运行都使用本机上的真实服务器。
run-running = 正在运行…
run-finished = 运行结束。
run-failed = 运行失败。
run-busy = 已有运行在进行中，请等它结束后再试。

## Race

page-race = 竞速
race-hint = 每种策略通过两个服务进程销售相同的库存。no-lock 展示没有并发控制的后果。
race-strategies = 策略（{ $database }）
race-stock = 每条赛道的库存
race-caveat = 这不是基准测试。
race-caveat-hint = 各赛道同时运行并共用本机资源。要测量吞吐量，请运行 flashlock compare。
race-select = 请选择 1 至 { $max } 种策略。
race-start = 开始竞速
race-waiting = 正在创建活动…
race-orders = 订单数
race-left = 库存计数
race-lost = 丢失的更新
race-selling = 销售中
race-exact = 恰好售完
race-inflated = 库存计数虚高 { $units } 件
race-unsold = 未售完即停止
race-inconclusive = 无法判定
race-chart = 销量随时间的变化
race-method = 购买不做批量合并。赛道在售完、卖出两倍库存或运行一分钟后停止。

## Break it

page-break = 故障实验
mode-break = 故障
mode-break-hint = 进程 A 在一次购买中被打断，进程 B 继续销售。
mode-incidents = 事故
mode-incidents-hint = 重现一种常见事故，再用相同的负载验证修复方案。
fault-lock = 锁
fault-fault = 故障
fault-guards = 要对比的防护方式
fault-no-scenario = 此故障没有对应的场景。
fault-select = 请至少选择一种防护方式。
fault-start = 注入故障
fault-waiting = 正在启动新的服务器并注入故障，通常不超过半分钟。
fault-unavailable = 故障和事故实验需要 PostgreSQL
fault-unavailable-hint = 请运行“apt install postgresql redis-server”后重启演示。竞速不需要它们。
incident-missing = 不可用：apt install { $packages }
incident-start = 重现事故
incident-waiting = 正在依次运行事故和修复方案，可能需要一分钟。
incident-metric = 指标
