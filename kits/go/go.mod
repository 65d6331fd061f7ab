module minikafka.invalid/minikafka.git/kits/go

go 1.27
