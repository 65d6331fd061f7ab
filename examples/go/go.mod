module orders

go 1.27

require (
	github.com/twmb/franz-go v1.22.6
	minikafka.invalid/minikafka.git/kits/go v0.3.0
)

require (
	github.com/klauspost/compress v1.21.0 // indirect
	github.com/pierrec/lz4/v4 v4.2.1 // indirect
	github.com/twmb/franz-go/pkg/kmsg v1.15.3 // indirect
)

replace minikafka.invalid/minikafka.git/kits/go => ../../kits/go
