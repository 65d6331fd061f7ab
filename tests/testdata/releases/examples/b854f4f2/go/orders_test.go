package orders

import (
	"testing"

	minikafka "minikafka.invalid/minikafka.git/kits/go"
)

func TestAnOrderIsWritten(t *testing.T) {
	t.Parallel()
	kafka := minikafka.Start(t)
	kafka.Topic("orders", minikafka.TopicSpec{Partitions: 1, Replicas: 3})
	shop, err := Open(kafka.Bootstrap)
	if err != nil {
		t.Fatal(err)
	}
	defer shop.Close()

	if err := shop.Order(t.Context(), "7", "a teapot"); err != nil {
		t.Fatal(err)
	}
	kafka.Expect(minikafka.Topic("orders").Records(1))
}

func TestAnOrderIsWrittenOnceThoughItsResponseIsLost(t *testing.T) {
	t.Parallel()
	kafka := minikafka.Start(t)
	kafka.Topic("orders", minikafka.TopicSpec{Partitions: 1, Replicas: 3})
	shop, err := Open(kafka.Bootstrap)
	if err != nil {
		t.Fatal(err)
	}
	defer shop.Close()

	// The second order reaches the log, and the shop does not hear of it.
	kafka.LoseResponse(minikafka.When{API: "Produce", Topic: "orders", After: 1, Times: 1})
	for _, id := range []string{"7", "8"} {
		if err := shop.Order(t.Context(), id, "a teapot"); err != nil {
			t.Fatal(err)
		}
	}

	kafka.Expect(minikafka.Topic("orders").Records(2))
}
