package minikafka

import (
	"fmt"
	"net/url"
	"time"
)

// A TopicSpec holds topic settings. Zero values use the broker default for a new topic, and leave an existing topic
// unchanged.
type TopicSpec struct {
	Partitions int               `json:"partitions,omitempty"`
	Replicas   int               `json:"replicas,omitempty"`
	Configs    map[string]string `json:"configs,omitempty"`
}

// TopicInfo describes the current state of a topic.
type TopicInfo struct {
	Partitions []PartitionInfo
	Configs    map[string]string // overrides only, excluding defaults
}

// PartitionInfo describes the current state of a partition.
type PartitionInfo struct {
	Partition     int
	Leader        *int // nil if there is no leader
	Replicas, ISR []int
}

// PartitionDetails is a [PartitionInfo] with the partition's offsets.
type PartitionDetails struct {
	PartitionInfo
	Start, End *int64 // the log start offset and the high watermark; nil if the leader is not running
	_          struct{}
}

// A NewRecord is a record to produce. A nil key or value is sent as null, which differs from an empty one.
type NewRecord struct {
	Key, Value []byte
	Headers    []Header
	Partition  *int      // if nil, keys are partitioned as in the Java producer
	Timestamp  time.Time // if zero, the current time
}

// A Header is a header of a record.
type Header struct {
	Key   string `json:"key"`
	Value []byte `json:"valueBase64"`
}

// A Place is a record's partition and offset.
type Place struct {
	Partition int
	Offset    int64
}

// A Record is a record in a topic.
type Record struct {
	Place
	Key, Value []byte
	Headers    []Header
	Timestamp  time.Time
}

func topicPath(name string) string { return "topics/" + url.PathEscape(name) }

func partitionPath(topic string, partition int) string {
	return fmt.Sprintf("%s/partitions/%d", topicPath(topic), partition)
}

// Topic creates or updates a topic.
func (c *Cluster) Topic(name string, spec TopicSpec) (info TopicInfo) {
	c.t.Helper()
	c.Call("PUT", topicPath(name), spec, &info)
	return info
}

// DeleteTopic deletes a topic.
func (c *Cluster) DeleteTopic(name string) {
	c.t.Helper()
	c.Call("DELETE", topicPath(name), nil, nil)
}

// Compact rolls the active segments of a compacted topic, compacts it, and returns the number of removed records.
func (c *Cluster) Compact(topic string) int {
	c.t.Helper()
	var result struct{ RecordsRemoved int }
	c.Call("POST", topicPath(topic)+"/compact", nil, &result)
	return result.RecordsRemoved
}

// Produce produces one record without a key for each value.
func (c *Cluster) Produce(topic string, values ...string) []Place {
	c.t.Helper()
	records := make([]NewRecord, len(values))
	for i, value := range values {
		records[i].Value = []byte(value)
	}
	return c.ProduceRecords(topic, records...)
}

// ProduceRecords produces up to about 3 MiB of records per call. It is not atomic.
func (c *Cluster) ProduceRecords(topic string, records ...NewRecord) []Place {
	c.t.Helper()
	body := make([]object, len(records))
	for i, r := range records {
		body[i] = object{"keyBase64": r.Key, "valueBase64": r.Value, "partition": r.Partition}
		if len(r.Headers) > 0 {
			body[i]["headers"] = r.Headers
		}
		if !r.Timestamp.IsZero() {
			body[i]["timestamp"] = r.Timestamp.UnixMilli()
		}
	}
	var written struct{ Records []Place }
	c.Call("POST", topicPath(topic)+"/records", body, &written)
	return written.Records
}

// A wirePair is a key and a value as the cluster shows them: as text if they are UTF-8, else in Base64.
type wirePair struct {
	Key, Value             *string
	KeyBase64, ValueBase64 []byte
}

func either(text *string, raw []byte) []byte {
	if text != nil {
		return []byte(*text)
	}
	return raw
}

// Records returns all records of a topic, excluding aborted and open transactions. It fails rather than return an
// incomplete result.
func (c *Cluster) Records(topic string) (records []Record) {
	c.t.Helper()
	for from := "offset=0"; ; {
		var page struct {
			Records []struct {
				Place
				wirePair
				Headers     []wirePair
				Timestamp   int64
				Transaction string
				Cut         bool
			}
			Newer       string
			HasNewer    bool
			Unavailable []int
		}
		c.Call("GET", topicPath(topic)+"/records?limit=1000&maxBytes=1048576&"+from, nil, &page)
		if len(page.Unavailable) > 0 {
			c.must(fmt.Errorf("minikafka: partitions %v of %s are unavailable", page.Unavailable, topic))
		}
		for _, r := range page.Records {
			if r.Transaction == "aborted" || r.Transaction == "open" {
				continue
			}
			if r.Cut {
				c.must(fmt.Errorf("minikafka: record %d of %s-%d is too large: read it with a Kafka client", r.Offset, topic, r.Partition))
			}
			var headers []Header
			for _, h := range r.Headers {
				headers = append(headers, Header{string(either(h.Key, h.KeyBase64)), either(h.Value, h.ValueBase64)})
			}
			key, value := either(r.Key, r.KeyBase64), either(r.Value, r.ValueBase64)
			records = append(records, Record{r.Place, key, value, headers, time.UnixMilli(r.Timestamp)})
		}
		if !page.HasNewer {
			return records
		}
		from = "after=" + url.QueryEscape(page.Newer)
	}
}

// Partition returns a partition's leader, replicas and offsets.
func (c *Cluster) Partition(topic string, partition int) (details PartitionDetails) {
	c.t.Helper()
	c.Call("GET", partitionPath(topic, partition), nil, &details)
	return details
}

// Leader returns the node that leads a partition. It fails if none does.
func (c *Cluster) Leader(topic string, partition int) int {
	c.t.Helper()
	view := c.Partition(topic, partition)
	if view.Leader == nil {
		c.must(fmt.Errorf("minikafka: %s-%d has no leader", topic, partition))
	}
	return *view.Leader
}

// MoveLeader makes a node the leader of a partition.
func (c *Cluster) MoveLeader(topic string, partition, node int) {
	c.t.Helper()
	c.Call("PUT", partitionPath(topic, partition), object{"leader": node}, nil)
}

// ElectUncleanLeader makes a replica outside the ISR the leader. The records that it lacks are lost.
func (c *Cluster) ElectUncleanLeader(topic string, partition, node int) {
	c.t.Helper()
	c.Call("PUT", partitionPath(topic, partition), object{"leader": node, "unclean": true}, nil)
}

// ShrinkISR restricts the ISR to these nodes until [Cluster.RestoreISR].
func (c *Cluster) ShrinkISR(topic string, partition int, nodes ...int) {
	c.t.Helper()
	c.Call("PUT", partitionPath(topic, partition), object{"isr": append([]int{}, nodes...)}, nil)
}

// RestoreISR lets the replicas removed by [Cluster.ShrinkISR] rejoin the ISR.
func (c *Cluster) RestoreISR(topic string, partition int) {
	c.t.Helper()
	c.Call("PUT", partitionPath(topic, partition), object{"isr": nil}, nil)
}
