topics:
  - name: orders
    partitons: 3
