import java.sql.SQLException;
import java.sql.SQLTimeoutException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Queue;
import java.util.SortedMap;
import java.util.TreeMap;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Buyers who wait for the same product share one read and one ordinary transaction.
 *
 * <p>A product has a queue and a worker only while it has buyers. The worker takes whoever is waiting, and never
 * waits for more. Several processes need no coordination: the update's condition prevents an oversell, and the
 * unique key a second live order.
 */
final class Batches {
    static final int QUEUE_MAX = 1000;
    private static final int BATCH_MAX = 200;
    /** A buyer who is still queued after this time leaves the queue, and is told to try again. */
    private static final long QUEUE_WAIT_MS = 2000;
    /** A batch starts no further attempt after this time. */
    private static final long RETRY_NS = TimeUnit.SECONDS.toNanos(2);
    /** A buyer whose batch has begun waits this much longer, which covers one lock wait timeout. */
    private static final long BATCH_WAIT_MS = 4000;

    private record Request(Order order, CompletableFuture<Purchase> result) {}

    /** The stock, and the ids of the buyers' live orders by user, at one moment. */
    private record Snapshot(long stock, Map<Long, String> orders) {}

    /** The database refused to insert some order, and the transaction was rolled back. */
    private static final class Rejection extends SQLException {
        private static final long serialVersionUID = 1;

        Rejection(SQLException cause) {
            super(cause.getMessage(), cause.getSQLState(), cause.getErrorCode(), cause);
        }
    }

    private final Database db;
    /** Guarded by {@code this}. A product has an entry exactly while its worker runs. */
    private final Map<Long, Queue<Request>> queues = new HashMap<>();
    private final Executor workers = new ThreadPoolExecutor(0, Integer.MAX_VALUE, 1, TimeUnit.SECONDS,
            new SynchronousQueue<>(), work -> new Thread(work, "batch"));

    Batches(Database db) {
        this.db = db;
    }

    /**
     * Sells one unit, or returns the user's live order, within 6 s. After {@code TRY_AGAIN}, this request is never
     * booked. After an exception it may have been, or may still be, and a retry then receives that order.
     */
    Purchase buy(Order order) throws SQLException {
        Request request = new Request(order, new CompletableFuture<>());
        if (!enqueue(request)) {
            return Purchase.TRY_AGAIN;
        }
        Optional<Purchase> purchase = await(request, QUEUE_WAIT_MS);
        if (purchase.isPresent()) {
            return purchase.get();
        }
        if (withdraw(request)) {
            return Purchase.TRY_AGAIN;
        }
        return await(request, BATCH_WAIT_MS).orElseThrow(() -> new SQLTimeoutException("The batch has not ended"));
    }

    /** Returns the length of each queue, by product, for monitoring. */
    synchronized Map<Long, Integer> queueLengths() {
        Map<Long, Integer> lengths = new HashMap<>();
        queues.forEach((product, queue) -> lengths.put(product, queue.size()));
        return lengths;
    }

    private static Optional<Purchase> await(Request request, long ms) throws SQLException {
        try {
            return Optional.of(request.result().get(ms, TimeUnit.MILLISECONDS));
        } catch (TimeoutException late) {
            return Optional.empty();
        } catch (InterruptedException interrupt) {
            Thread.currentThread().interrupt();
            return Optional.empty();
        } catch (ExecutionException failure) {
            throw new SQLException("Order " + request.order().id() + " failed", failure.getCause());
        }
    }

    private synchronized boolean enqueue(Request request) {
        Queue<Request> queue = queues.computeIfAbsent(request.order().product(), product -> {
            workers.execute(() -> work(product));
            return new ArrayDeque<>();
        });
        return queue.size() < QUEUE_MAX && queue.add(request);
    }

    /** Returns false if the worker has already taken the request. */
    private synchronized boolean withdraw(Request request) {
        Queue<Request> queue = queues.get(request.order().product());
        return queue != null && queue.remove(request);
    }

    /** Returns the next batch. If that is empty, the queue is removed, and its worker must end. */
    private synchronized List<Request> take(long product) {
        Queue<Request> queue = queues.get(product);
        List<Request> batch = new ArrayList<>();
        while (batch.size() < BATCH_MAX && !queue.isEmpty()) {
            batch.add(queue.remove());
        }
        if (batch.isEmpty()) {
            queues.remove(product);
        }
        return batch;
    }

    private void work(long product) {
        for (List<Request> batch = take(product); !batch.isEmpty(); batch = take(product)) {
            try {
                decide(product, batch);
            } catch (Throwable failure) {
                // Even an Error goes to the buyers, because a queue without its worker would never sell again.
                if (!(failure instanceof SQLException refusal && Database.isBusy(refusal))) {
                    batch.forEach(request -> request.result().completeExceptionally(failure));
                }
            }
            // This has no effect on a request that has its result.
            batch.forEach(request -> request.result().complete(Purchase.TRY_AGAIN));
        }
    }

    /** Reads and books until every request has its result, or the time for retries is over. */
    private void decide(long product, List<Request> batch) throws SQLException {
        Map<Long, Rejection> rejections = new HashMap<>();
        int winnersMax = BATCH_MAX;
        long start = System.nanoTime();
        while (!batch.isEmpty() && System.nanoTime() - start < RETRY_NS) {
            Snapshot snapshot = read(product, batch);
            batch.removeIf(request -> answerFrom(snapshot, rejections, request));
            SortedMap<Long, Order> winners = firstUsers(batch, Math.min(snapshot.stock(), winnersMax));
            try {
                if (!winners.isEmpty() && book(product, winners.values())) {
                    batch.removeIf(request -> answerWinner(winners, request));
                    winnersMax = Math.min(2 * winnersMax, BATCH_MAX);
                }
            } catch (Rejection rejection) {
                // The error does not name the order, so halving the transaction finds it.
                if (winners.size() == 1) {
                    rejections.put(winners.firstKey(), rejection);
                } else {
                    winnersMax = winners.size() / 2;
                }
            }
        }
    }

    /**
     * Returns whether the read decides the request. It began after the request arrived, so "sold out" is never stale.
     * A rejection comes second, because its cause may be the user's own order from another process.
     */
    private static boolean answerFrom(Snapshot snapshot, Map<Long, Rejection> rejections, Request request) {
        long user = request.order().user();
        if (snapshot.orders().containsKey(user)) {
            request.result().complete(Purchase.existing(snapshot.orders().get(user)));
        } else if (rejections.containsKey(user)) {
            request.result().completeExceptionally(rejections.get(user));
        } else if (snapshot.stock() <= 0) {
            request.result().complete(Purchase.SOLD_OUT);
        }
        return request.result().isDone();
    }

    /** Returns whether the request's user has won. A double click receives the order of the first click. */
    private static boolean answerWinner(Map<Long, Order> winners, Request request) {
        Order won = winners.get(request.order().user());
        if (won != null) {
            request.result().complete(won == request.order() ? Purchase.created(won) : Purchase.existing(won.id()));
        }
        return won != null;
    }

    /** Returns the orders of the earliest users. Sorting them keeps two processes from deadlocking on their keys. */
    private static SortedMap<Long, Order> firstUsers(List<Request> batch, long count) {
        SortedMap<Long, Order> orders = new TreeMap<>();
        for (Request request : batch) {
            if (orders.size() < count) {
                orders.putIfAbsent(request.order().user(), request.order());
            }
        }
        return orders;
    }

    /** The read has its own transaction: MariaDB refuses to update a row that has changed since the snapshot. */
    private Snapshot read(long product, List<Request> batch) throws SQLException {
        record Row(long stock, long user, String orderId) {}

        List<Object> values = new ArrayList<>();
        batch.forEach(request -> values.add(request.order().user()));
        values.add(product);
        String sql = "SELECT p.stock, o.user_id, o.id FROM products p LEFT JOIN orders o ON o.product_id = p.id"
                + " AND o.user_id IN (" + repeat("?", batch.size()) + ") AND o.live = 1 WHERE p.id = ?";

        try (var tx = db.begin()) {
            List<Row> rows = tx.list(row -> new Row(row.getLong(1), row.getLong(2), row.getString(3)),
                    sql, values.toArray());
            Map<Long, String> orders = new HashMap<>();
            rows.stream().filter(row -> row.orderId() != null).forEach(row -> orders.put(row.user(), row.orderId()));
            return new Snapshot(rows.isEmpty() ? 0 : rows.get(0).stock(), orders);
        }
    }

    /** Returns false if another process was faster. The update comes last, so it locks the row only for the commit. */
    private boolean book(long product, Collection<Order> orders) throws SQLException {
        try (var tx = db.begin()) {
            insertOrdersAndEvents(tx, orders);
            if (tx.update("UPDATE products SET stock = stock - ? WHERE id = ? AND stock >= ?",
                    orders.size(), product, orders.size()) == 0) {
                return false;
            }
            tx.commit();
            return true;
        } catch (SQLException failure) {
            if (Database.isConflict(failure)) {
                return false;
            }
            throw failure;
        }
    }

    private static void insertOrdersAndEvents(Database.Transaction tx, Collection<Order> orders) throws SQLException {
        List<Object> values = new ArrayList<>();
        orders.forEach(order -> Collections.addAll(values, order.id(), order.product(), order.user()));
        try {
            tx.update("INSERT INTO orders (id, product_id, user_id) VALUES " + repeat("(?, ?, ?)", orders.size()),
                    values.toArray());
            tx.update("INSERT INTO outbox (order_id, event) VALUES " + repeat("(?, 'created')", orders.size()),
                    orders.stream().map(Order::id).toArray());
        } catch (SQLException failure) {
            // SQLSTATE class 08 is a lost connection.
            boolean isDisconnected = failure.getSQLState() != null && failure.getSQLState().startsWith("08");
            throw isDisconnected || Database.isBusy(failure) ? failure : new Rejection(failure);
        }
    }

    private static String repeat(String placeholders, int count) {
        return String.join(", ", Collections.nCopies(count, placeholders));
    }
}
