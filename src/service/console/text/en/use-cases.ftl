### The situations that each strategy suits. The console and reports both show them.

use-case-db-conditional-update = most sales, because it is simple and needs no extra server
use-case-db-for-update = business rules that a single UPDATE cannot express
use-case-db-version = sales with low contention
use-case-db-advisory = locking across several tables without an extra server
use-case-redis-lua = the largest traffic spikes, and asynchronous booking
use-case-redis-watch = benchmarking against redis-lua
use-case-redis-set-nx = reducing duplicate work in deployments that already run Redis
use-case-redlock = locks that must survive the failure of one Redis server
use-case-rslock = benchmarking against redlock
use-case-zookeeper = deployments that already run ZooKeeper
use-case-etcd = deployments that already run etcd
use-case-db-unique-insert = distributed locking without an extra server
use-case-no-lock = demonstrating why concurrency control is needed
use-case-db-buckets = one hot SKU, when orders cannot be batched
