// Paths are relative to the repository root, from which `npm run lint` starts ESLint.

import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  {
    // Tests and benchmarks also contain functions that run in the page.
    languageOptions: { globals: globals.browser },
    rules: { eqeqeq: "error", "no-shadow": "error", "no-var": "error", "prefer-const": "error" },
  },
  { files: ["{tests,benches}/**/*.{js,mjs}"], languageOptions: { globals: globals.node } },
];
