chapter-designs = Variants
designs-title = What each variant gains or costs
designs-note = Each variant ran under the same load as its baseline. Ratios are paired by block, with 95% confidence intervals.
designs-baseline = Baseline
designs-without = { $metric }, baseline
designs-with = { $metric }, variant
designs-purpose = When to use it

design-buckets = Use db-buckets for one hot SKU whose orders cannot be batched.
design-sku-locks = Set lock.scope to sku if buyers spread over several SKUs ({ $skus } here). The gain grows with the work under the lock.
design-gate = Set gate to redis-lua if buyers far outnumber units, so that only those with a unit contend. It gains nothing while stock is ample.
design-shared-limits = Set rate_limits.shared if a rate must hold across processes. It adds Redis calls to each purchase.
design-deduct = Set deduct to on-payment if units held by non-payers cost you more than refunds do.
design-effect = At batch size { $size }, it had { $ratio } times the throughput.
design-deduct-effect = Without it, non-payers held { $held } of { $stock } units. With it, { $refunded } buyers paid and got nothing.

deduct-title = Deduct on order or on payment
deduct-note = Each sale has { $stock } units. One buyer in { $every } never pays, and the others pay { $ms } ms after ordering. Counts are per sale, at sell-out. Held units return only when their payment window ends, and refunds grow with the number of buyers at the checkout.
