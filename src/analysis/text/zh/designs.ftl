chapter-designs = 变体
designs-title = 各变体的收益与代价
designs-note = 每种变体与其基线承受相同的负载。比值按区组配对，并给出 95% 置信区间。
designs-baseline = 基线
designs-without = { $metric }（基线）
designs-with = { $metric }（该变体）
designs-purpose = 适用场景

design-buckets = 单个热点 SKU 且订单无法批量提交时，可使用 db-buckets。
design-sku-locks = 买家分散在多个 SKU（此处为 { $skus } 个）时，可将 lock.scope 设为 sku。锁内处理越久，收益越大。
design-gate = 买家远多于库存时，可将 gate 设为 redis-lua，只让预扣成功的买家参与竞争。库存充足时没有收益。
design-shared-limits = 限流速率需要跨进程生效时，可设置 rate_limits.shared。每次购买会增加 Redis 调用。
design-deduct = 如果未付款者占用库存的代价高于退款，可将 deduct 设为 on-payment。
design-effect = 批量为 { $size } 时，吞吐量为原来的 { $ratio } 倍。
design-deduct-effect = 不启用时，未付款者占用了 { $stock } 件中的 { $held } 件；启用后，有 { $refunded } 名买家付了款却没买到。

deduct-title = 下单减库存还是付款减库存
deduct-note = 每场销售有 { $stock } 件库存。每 { $every } 名买家中有一名始终不付款，其余在下单 { $ms } 毫秒后付款。数字为每场售罄时的值。被占用的库存要等支付时限结束才会释放，退款数则随同时结账的买家数增加。
