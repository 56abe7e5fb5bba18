// `make lint-js` installs ESLint under target/, outside Node's module search path.
const js = require("../target/eslint/node_modules/@eslint/js");
const globals = require("../target/eslint/node_modules/globals");

module.exports = [
  js.configs.recommended,
  {
    languageOptions: { globals: { ...globals.browser, ...globals.node } },
    rules: { curly: "error", eqeqeq: "error", "no-var": "error", "prefer-const": "error" },
  },
  {
    // Pages show text that users control, so they never parse HTML.
    files: ["src/**/*.js"],
    rules: {
      "no-restricted-properties": [
        "error",
        { property: "innerHTML" },
        { property: "outerHTML" },
        { property: "insertAdjacentHTML" },
      ],
    },
  },
];
