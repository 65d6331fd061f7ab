package minikafka

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// An Option configures the cluster that [Start] or [Launch] starts. Later options override earlier ones.
type Option struct{ flag, value string }

// Brokers sets the number of brokers. The default is 3, or the snapshot's broker count.
func Brokers(n int) Option { return Option{"--brokers", strconv.Itoa(n)} }

// SingleNode uses the defaults of Testcontainers: one broker on localhost, and one partition of __consumer_offsets.
// Other options take precedence, even earlier ones.
func SingleNode() Option { return Option{flag: "single node"} }

// FirstBrokerID sets the id of the first broker, 1 by default. The other brokers use the following ids.
//
// In a [When] or a [Filter], Node: 0 means any node. To select broker 0, use [Match] or [Expectation.OnNode].
func FirstBrokerID(id int) Option { return Option{"--first-broker-id", strconv.Itoa(id)} }

// Port sets a fixed port for the first broker. The other brokers use the following ports. The default is free ports.
func Port(port int) Option { return Option{"--port", strconv.Itoa(port)} }

// Controllers sets how many brokers are also controllers: 1 (the default), or 3 to tolerate the loss of any one node.
func Controllers(n int) Option { return Option{"--controllers", strconv.Itoa(n)} }

// Racks assigns these racks to the brokers round-robin.
func Racks(racks ...string) Option { return Option{"--racks", strings.Join(racks, ",")} }

// RackDelay sets the one-way delay between any two of the [Racks]. The maximum is 500 ms.
func RackDelay(delay time.Duration) Option { return Option{"--rack-delay", span(delay)} }

// ZooKeeper runs the cluster in ZooKeeper mode, with a built-in ZooKeeper server.
func ZooKeeper() Option { return Option{"--zookeeper", ""} }

// Host sets the hostname or address that the brokers listen on and advertise. The default is 127.0.0.1, whereas
// Testcontainers uses "localhost".
func Host(host string) Option { return Option{"--host", host} }

// Property sets a broker property, as in server.properties.
func Property(key, value string) Option { return Option{"--override", key + "=" + value} }

// SecurityProtocol enables "SSL", "SASL_PLAINTEXT" or "SASL_SSL" with generated credentials. See [Settings].
func SecurityProtocol(name string) Option { return Option{"--security-protocol", name} }

// SASLMechanism makes the generated users log in with "PLAIN", "SCRAM-SHA-256" or "SCRAM-SHA-512".
// The protocol defaults to SASL_SSL then.
func SASLMechanism(name string) Option { return Option{"--sasl-mechanism", name} }

// APIs advertises only the API versions of an older Apache Kafka release, such as "2.8".
func APIs(release string) Option { return Option{"--apis", release} }

// FromSnapshot loads the data, broker count and metadata mode from a file written by [Cluster.SaveSnapshot].
func FromSnapshot(file string) Option { return Option{"--from", file} }

// Apply applies a YAML file with topics, schemas and records before the cluster is ready. A reset returns to that state.
func Apply(file string) Option { return Option{"--apply", file} }

// defaults returns the options that apply unless these override them.
func defaults(options []Option) []Option {
	all, brokers, host := []Option{Port(0)}, 3, "127.0.0.1"
	if slices.Contains(options, SingleNode()) {
		all, brokers, host = append(all, Property("offsets.topic.num.partitions", "1")), 1, "localhost"
	}
	if !slices.ContainsFunc(options, func(o Option) bool { return o.flag == "--from" }) {
		all = append(all, Brokers(brokers))
	}
	if !slices.ContainsFunc(options, func(o Option) bool { return o.flag == "--override" && strings.HasPrefix(o.value, "listeners=") }) {
		all = append(all, Host(host))
	}
	return all
}

func arguments(options []Option) []string {
	args := strings.Fields("dev --ready-json --until-stdin-closes --steer loopback --metrics off")
	options = append(defaults(options), options...)
	for i, o := range options {
		if o.flag != "--override" && slices.ContainsFunc(options[i+1:], func(later Option) bool { return later.flag == o.flag }) {
			continue
		}
		if o == ZooKeeper() {
			args = append(args, o.flag)
		} else if o != SingleNode() {
			args = append(args, o.flag+"="+o.value)
		}
	}
	return args
}

// Settings are a Kafka client's connection settings. Fields that the security protocol does not use are empty.
type Settings struct {
	SecurityProtocol, SASLMechanism, Username, Password string
	// CAPEM is the CA certificate that the client must trust, in PEM format.
	CAPEM string
	// Librdkafka contains these settings and bootstrap.servers as properties for confluent-kafka-go.
	Librdkafka map[string]string
}

// TLS returns a new configuration that trusts only this cluster, or nil if the cluster has no TLS.
func (s Settings) TLS() *tls.Config {
	if s.CAPEM == "" {
		return nil
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(s.CAPEM))
	return &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
}

// Format implements [fmt.Formatter] and always omits the password.
func (s Settings) Format(f fmt.State, _ rune) {
	fmt.Fprintf(f, "{%s %s %s}", s.SecurityProtocol, s.SASLMechanism, s.Username)
}
