"use strict";

const js = require("@eslint/js");
const globals = require("globals");

const parsesMarkup = ["innerHTML", "outerHTML", "insertAdjacentHTML", "write"];

module.exports = [
  js.configs.recommended,
  // Tests also hand functions to the browser.
  { files: ["*.js"], languageOptions: { sourceType: "commonjs", globals: { ...globals.node, ...globals.browser } } },
  {
    files: ["page/**/*.js"],
    languageOptions: { sourceType: "script" },
    rules: {
      // The page's scripts share one scope, which only tsc sees as a whole.
      "no-undef": "off",
      "no-unused-vars": ["error", { vars: "local" }],
      "no-restricted-properties": [
        "error",
        ...parsesMarkup.map((property) => ({ property, message: "Users' text must stay text." })),
      ],
    },
  },
];
