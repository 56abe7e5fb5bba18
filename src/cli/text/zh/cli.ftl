live-check-setup = 活动 { $activity }，共 { $orders } 个订单：
live-check-violated = 违反：{ $findings }
live-check-changing = 无法判定：该活动仍在变化。请等负载结束后重新检查。
live-check-not-run = 以下各项需要买家收到的响应或直接访问服务器，因此未运行：{ $invariants }。
