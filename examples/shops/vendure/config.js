// Vendure's configuration. The driver reads its connection from PGHOST, PGPORT, PGUSER and PGDATABASE.
const { DefaultLogger, LogLevel, dummyPaymentHandler } = require("@vendure/core");

module.exports = {
  apiOptions: { hostname: "127.0.0.1", port: Number(process.env.PORT ?? 0), cors: false },
  authOptions: {
    tokenMethod: "bearer",
    superadminCredentials: { identifier: "admin", password: "example-password" },
  },
  dbConnectionOptions: { type: "postgres" },
  paymentOptions: { paymentMethodHandlers: [dummyPaymentHandler] },
  logger: new DefaultLogger({ level: LogLevel.Warn }),
};
