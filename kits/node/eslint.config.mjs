import js from '@eslint/js'
import ts from 'typescript-eslint'

export default [
  js.configs.recommended,
  ...ts.configs.strict.map((config) => ({ ...config, files: ['**/*.{ts,mts}'] })),
  { languageOptions: { globals: { Buffer: 'readonly', console: 'readonly', process: 'readonly', URL: 'readonly' } } },
  { rules: { eqeqeq: ['error', 'smart'], 'prefer-const': 'error' } },
]
