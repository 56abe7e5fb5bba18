package shop;

import org.springframework.transaction.support.TransactionSynchronizationManager;

/** A way to run {@link PurchaseHandler}. {@link Application} chooses one. */
interface Checkout {
    Answer buy(Purchase purchase);

    static void requireNoTransaction() {
        // This is also true in a suspended transaction, which keeps its connection.
        if (TransactionSynchronizationManager.isSynchronizationActive()) {
            throw new IllegalStateException("Remove @Transactional from the callers of buy(). A purchase commits by"
                    + " itself, and waiting callers would hold the connections that it needs.");
        }
        if (!TransactionSynchronizationManager.getResourceMap().isEmpty()) {
            throw new IllegalStateException("Set spring.jpa.open-in-view=false. With an open entity manager or"
                    + " session, waiting callers would hold the connections that a purchase needs.");
        }
    }
}
