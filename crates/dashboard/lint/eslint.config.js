import js from "@eslint/js";

const asMarkup = ["innerHTML", "outerHTML", "insertAdjacentHTML"];

export default [
  js.configs.recommended,
  {
    rules: {
      // tsc knows the browser's names, and checks them.
      "no-undef": "off",
      eqeqeq: ["error", "always", { null: "ignore" }],
      "prefer-const": "error",
      "max-len": ["error", 130],
      "max-lines-per-function": ["error", 70],
      "no-restricted-properties": ["error", ...asMarkup.map(property => ({ property, message: "Text stays text." }))],
    },
  },
];
