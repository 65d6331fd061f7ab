// Package orders is a shop that writes each order to Kafka, once.
package orders

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Shop takes orders.
type Shop struct{ client *kgo.Client }

// Open returns a shop that writes to these brokers.
func Open(brokers []string) (*Shop, error) {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(brokers...),
		kgo.DefaultProduceTopic("orders"),
		// A retry waits for new metadata, and a customer waits for the retry.
		kgo.MetadataMinAge(100*time.Millisecond),
	)
	if err != nil {
		return nil, err
	}
	return &Shop{client}, nil
}

// Order returns when Kafka has the order.
func (s *Shop) Order(ctx context.Context, id, item string) error {
	return s.client.ProduceSync(ctx, kgo.KeyStringRecord(id, item)).FirstErr()
}

// Close closes the shop's connections.
func (s *Shop) Close() { s.client.Close() }
