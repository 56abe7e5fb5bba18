map-no-margin = 余量不足
map-no-margin-note = 该方案在本次运行中承受住了这场活动，但达不到推荐所需的余量。采用之前，请在同样的负载下测试你自己的代码。

advice-needs-map = 这是一次快速运行，没有测量拒绝速率，因此无法预测活动的表现。去掉 --run 即可使用已发布的速率；也可以运行下面的命令，再传入它的目录：{ $command }

against-file = { $path } 是一个文件，而 --against 和 --fail-if 需要读取运行的日志。请改为指定该次运行的目录。
against-only-reports = { $path } 只有报告，没有日志，而 --against 和 --fail-if 需要读取日志。请去掉 --reports-only 重新运行，并保留其中的 .jsonl 文件。
against-no-journals = { $path } 中没有日志。请指定 flashlock compare 通过 --out 写入的目录。
against-this-run = 本次运行
against-baseline = 基线
against-partial = 两次运行无法比较：{ $run }在最后一个阶段之前就停止了，结果不完整。请重新完整地运行一次。
against-invalid = 两次运行无法比较：{ $run }的对照组没有在每次试验中都超卖，结果无效。请增加客户端数（--crowd）后重新运行。
against-inconclusive = 两次运行无法比较：{ $run }没有得出结论。{ $causes }
against-differences = 两次运行无法比较：它们的 { $names } 不同
against-skipped-latency = 没有比较 { $rows } 的延迟，因为在其中一次运行中，其吞吐量不足以承受平稳负载。如需比较，请在两次运行中都调低 --latency-rate。
