incident-title = flashlock 事故重现
incident-chapter = 故障与修复
incident-headline = 已重现并修复：{ $count } / { $total }
incident-symptom = 症状
incident-before = 修复前
incident-after = 修复后
incident-invariants = 全部不变量

incident-not-reproduced-note = 未修复时症状指标仍低于 { $threshold }，因此本次运行无法说明修复是否有效。可尝试增大 --clients。
incident-inconclusive-note = 日志缺失或不完整、进程意外退出、库存未及时售罄，或故障未得到确认。请在空闲的机器上重新运行。
incident-fix-failed-note = 修复后症状指标仍达到 { $threshold }，或违反了不变量。

incident-load = 负载：{ $facts }。
incident-duration = 持续 { $seconds } 秒
incident-stock = 库存 { $units } 件
incident-work = 每单处理 { $ms } 毫秒
incident-lease = 租约 { $ms } 毫秒
