"""Creates products 1 and 2, which track their stock and need no shipping."""

import django
from oscar.core.loading import get_model

django.setup()

product_class = get_model("catalogue", "ProductClass").objects.create(
    name="Ticket", requires_shipping=False, track_stock=True
)
partner = get_model("partner", "Partner").objects.create(name="Shop")

for title in ("First", "Second"):
    product = product_class.products.create(title=title)
    product.stockrecords.create(partner=partner, partner_sku=title, price=10, num_in_stock=0)
