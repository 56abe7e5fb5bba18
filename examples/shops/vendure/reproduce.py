"""Takes two buyers to the payment step for Vendure's last unit, and pays for one after the other.

Usage: reproduce.py PORT

It needs `run.sh start PORT`, psql, and the same PG* variables. It overwrites the stock.
"""

import argparse
import json
import subprocess
import urllib.request
import uuid

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))
SOLD = """
SELECT COALESCE(SUM(l.quantity), 0) FROM order_line l JOIN "order" o ON o.id = l."orderId"
WHERE o.state IN ('PaymentAuthorized', 'PaymentSettled')"""


def sql(statement: str) -> str:
    return subprocess.check_output(["psql", "-XAtq", "-c", statement], text=True).strip()


class Buyer:
    """A guest whose order of one unit is ready for payment."""

    def __init__(self, port: int) -> None:
        self.url = f"http://127.0.0.1:{port}/shop-api"
        self.headers = {"Content-Type": "application/json"}

        customer = f'{{ emailAddress: "{uuid.uuid4()}@example.com", firstName: "A", lastName: "B" }}'
        self.mutate("addItemToOrder(productVariantId: 1, quantity: 1)")
        self.mutate(f"setCustomerForOrder(input: {customer})")
        self.mutate("setOrderShippingMethod(shippingMethodId: [1])")
        self.mutate('transitionOrderToState(state: "ArrangingPayment")')

    def mutate(self, mutation: str) -> str:
        """Returns the order's state, or Vendure's error code."""
        fields = "... on Order { state } ... on ErrorResult { errorCode }"
        body = json.dumps({"query": f"mutation {{ result: {mutation} {{ {fields} }} }}"}).encode()
        with OPENER.open(urllib.request.Request(self.url, body, self.headers), timeout=30) as response:
            if token := response.headers["vendure-auth-token"]:
                self.headers["Authorization"] = f"Bearer {token}"
            result = json.load(response)["data"]["result"]
        return str(result.get("state") or result["errorCode"])

    def pay(self) -> str:
        return self.mutate('addPaymentToOrder(input: { method: "dummy", metadata: {} })')


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("port", type=int)
    port = parser.parse_args().port

    sql('UPDATE stock_level SET "stockOnHand" = 1, "stockAllocated" = 0')
    before = int(sql(SOLD))

    buyers = [Buyer(port), Buyer(port)]
    states = [buyer.pay() for buyer in buyers]
    print(f"Payments: {states}. Sold {int(sql(SOLD)) - before} of 1.")


if __name__ == "__main__":
    main()
