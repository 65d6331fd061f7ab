topics:
  - name: orders
    partitions: 3
    records: orders.jsonl
schemas:
  - subject: prices-value
    file: price.avsc
