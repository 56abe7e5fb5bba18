### The situations that each strategy suits. The console and reports both show them.

use-case-db-conditional-update = 大多数秒杀场景：实现简单，无需额外的服务器
use-case-db-for-update = 一条 UPDATE 无法表达的检查
use-case-db-version = 竞争较少的场景
use-case-db-advisory = 跨表加锁且不增加服务器
use-case-redis-lua = 极高的流量峰值，以及异步下单
use-case-redis-watch = 与 redis-lua 作对比
use-case-redis-set-nx = 已在运行 Redis，且希望减少重复工作
use-case-redlock = 锁必须在单台 Redis 故障后仍有效
use-case-rslock = 用来与 redlock 对比
use-case-zookeeper = 已在运维 ZooKeeper 的场合
use-case-etcd = 已在运维 etcd 的场合
use-case-db-unique-insert = 无需额外服务器的分布式锁
use-case-no-lock = 用来说明其他方案的意义
use-case-db-buckets = 单个热点 SKU，且订单无法批量处理
