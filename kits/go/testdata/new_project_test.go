package project

import (
	"testing"
	"time"

	minikafka "minikafka.invalid/minikafka.git/kits/go"
)

func TestExpiry(t *testing.T) {
	kafka := minikafka.Start(t)
	kafka.Topic("orders", minikafka.TopicSpec{})
	kafka.Produce("orders", "7", "8")
	kafka.Advance(8 * 24 * time.Hour)
	kafka.Expect(minikafka.Topic("orders").Records(0))
}
