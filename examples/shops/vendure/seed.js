// Creates the schema, a shipping method, a payment method and one product that tracks its stock.
const vendure = require("@vendure/core");
const config = require("./config");

async function main() {
  const app = await vendure.bootstrap({
    ...config,
    dbConnectionOptions: { ...config.dbConnectionOptions, synchronize: true },
  });
  await app.get(vendure.Populator).populateInitialData({
    defaultLanguage: "en",
    defaultZone: "Europe",
    countries: [{ name: "Germany", code: "DE", zone: "Europe" }],
    taxRates: [{ name: "Standard", percentage: 0 }],
    shippingMethods: [{ name: "Standard", price: 0 }],
    paymentMethods: [
      {
        name: "Dummy",
        handler: { code: "dummy-payment-handler", arguments: [{ name: "automaticSettle", value: "false" }] },
      },
    ],
    collections: [],
  });

  const ctx = await app.get(vendure.RequestContextService).create({ apiType: "admin" });
  const translations = [{ languageCode: "en", name: "Ticket", slug: "ticket", description: "" }];
  const product = await app.get(vendure.ProductService).create(ctx, { translations });
  await app.get(vendure.ProductVariantService).create(ctx, [
    { productId: product.id, sku: "ticket", price: 1000, stockOnHand: 1, trackInventory: "TRUE", translations },
  ]);
  await app.close();
}

main();
