// `make lint-js` installs ESLint under target/, outside Node's module search path.
const js = require("../target/eslint/node_modules/@eslint/js");

module.exports = [
  js.configs.recommended,
  {
    languageOptions: { globals: { document: "readonly", window: "readonly" } },
    rules: { curly: "error", eqeqeq: "error", "no-var": "error", "prefer-const": "error" },
  },
];
