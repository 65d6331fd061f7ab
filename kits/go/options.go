package minikafka

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// An Option configures the cluster that [Start] or [Launch] starts. Later options override earlier ones.
type Option struct{ flag, value string }

// Brokers sets the number of brokers. The default is 3, or the snapshot's broker count.
func Brokers(n int) Option { return Option{"--brokers", strconv.Itoa(n)} }

// Controllers sets how many brokers are also controllers: 1 (the default), or 3 to tolerate the loss of any one node.
func Controllers(n int) Option { return Option{"--controllers", strconv.Itoa(n)} }

// Racks assigns these racks to the brokers round-robin.
func Racks(racks ...string) Option { return Option{"--racks", strings.Join(racks, ",")} }

// ZooKeeper runs the cluster in ZooKeeper mode, with a built-in ZooKeeper server.
func ZooKeeper() Option { return Option{"--zookeeper", ""} }

// Host sets the hostname or address that the brokers listen on and advertise. The default is 127.0.0.1, whereas
// Testcontainers uses "localhost".
func Host(host string) Option { return Option{"--host", host} }

// Property sets a broker property, as in server.properties.
func Property(key, value string) Option { return Option{"--override", key + "=" + value} }

// SecurityProtocol enables "SSL", "SASL_PLAINTEXT" or "SASL_SSL" with generated credentials. See [Settings].
func SecurityProtocol(name string) Option { return Option{"--security-protocol", name} }

// APIs advertises only the API versions of an older Apache Kafka release, such as "2.8".
func APIs(release string) Option { return Option{"--apis", release} }

// FromSnapshot loads the data, broker count and metadata mode from a file written by [Cluster.SaveSnapshot].
func FromSnapshot(file string) Option { return Option{"--from", file} }

func arguments(options []Option) []string {
	args := strings.Fields("dev --port 0 --ready-json --until-stdin-closes --steer loopback --metrics off")
	if !slices.ContainsFunc(options, func(o Option) bool { return o.flag == "--brokers" || o.flag == "--from" }) {
		args = append(args, "--brokers=3")
	}
	options = append([]Option{Host("127.0.0.1")}, options...)
	for i, o := range options {
		if o.flag != "--override" && slices.ContainsFunc(options[i+1:], func(later Option) bool { return later.flag == o.flag }) {
			continue
		}
		if o == ZooKeeper() {
			args = append(args, o.flag)
		} else {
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
