// Package minikafka gives each test its own Kafka cluster with fault injection. It works with any Kafka client.
//
//	func TestExpiry(t *testing.T) {
//		kafka := minikafka.Start(t)
//		kafka.Topic("orders", minikafka.TopicSpec{})
//		kafka.Produce("orders", "7", "8")
//		kafka.Advance(8 * 24 * time.Hour)
//		kafka.Expect(minikafka.Topic("orders").Records(0))
//	}
//
// The kit runs the binary named by MINIKAFKA_BIN, or else minikafka from the PATH.
//
// A [Cluster] method that fails stops the test. [Launch], [Dial] and [Handle.Try] return errors instead, for
// TestMain and for goroutines.
package minikafka

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
)

// Version is the version of this kit. It also works with the binaries of later releases.
const Version = "0.3.0"

// A Handle is a running cluster that is not tied to a test. It is safe for concurrent use.
type Handle struct {
	// Bootstrap lists the bootstrap servers as host:port.
	Bootstrap []string
	// URL is the address of the control API. Pass it to [Attach] or [Dial].
	URL string
	// Client has the connection settings for your application, and Admin has those for the super user.
	Client, Admin Settings

	hosts    []string
	registry string   // empty if attached: only URL is known to pass a port mapping
	program  *program // nil if the cluster is somebody else's
	rules    ruleBook
	closed   sync.Once
}

// SchemaRegistryURL returns the value for schema.registry.url.
func (h *Handle) SchemaRegistryURL() string {
	return cmp.Or(h.registry, strings.TrimRight(h.URL, "/")+"/schema-registry")
}

// A Cluster is a [Handle] with methods for the control API. When a method returns, its change has taken effect.
//
// A method that fails stops the test with t.Fatal, so other goroutines must use [Handle.Try].
type Cluster struct {
	*Handle
	t     reporter
	match Match
}

type reporter interface {
	Helper()
	Fatal(...any)
}

// sharedCluster is held by the test that has the cluster at MINIKAFKA_URL.
var sharedCluster sync.Mutex

// Start starts a cluster, with three brokers by default, and stops it when the test ends. A failed test logs
// [Handle.Report], and a rule that never fired fails the test.
//
// If MINIKAFKA_URL is set, Start attaches to that cluster and resets it. In that case options are rejected, and tests must
// run one at a time.
func Start(t testing.TB, options ...Option) *Cluster {
	t.Helper()
	address := os.Getenv("MINIKAFKA_URL")
	if address == "" {
		h, err := Launch(options...)
		return bind(t, h, err)
	}
	if len(options) > 0 {
		t.Fatal("minikafka: options have no effect on the cluster at MINIKAFKA_URL: remove them, or unset it")
	}
	// To wait here would never end if the holder is a parent, or is paused by t.Parallel.
	if !sharedCluster.TryLock() {
		t.Fatal("minikafka: another test is using the cluster at MINIKAFKA_URL: unset it, or use go test -p 1 -parallel 1")
	}
	t.Cleanup(sharedCluster.Unlock)
	c := Attach(t, address)
	c.Reset()
	return c
}

// Attach is like [Start], but uses a running cluster without resetting it. When the test ends, the rules that it added are
// deleted and the cluster keeps running.
func Attach(t testing.TB, address string) *Cluster {
	t.Helper()
	h, err := Dial(address)
	return bind(t, h, err)
}

func bind(t testing.TB, h *Handle, err error) *Cluster {
	t.Helper()
	c := &Cluster{Handle: h, t: t}
	c.must(err)
	t.Cleanup(func() {
		t.Helper()
		// A test that panics is marked as failed only after its cleanups.
		panics := strings.Contains(string(debug.Stack()), "\npanic(")
		if !panics && !t.Failed() && !t.Skipped() {
			if err := h.checkRules(); err != nil {
				t.Error(err)
			}
		}
		h.tellExplore(t, new(!panics && !t.Failed() && !t.Skipped()))
		if panics || t.Failed() {
			t.Log(h.Report())
		}
		h.closed.Do(func() { err = h.end() })
		if err != nil {
			t.Error(err)
		}
	})
	h.tellExplore(t, nil)
	return c
}

// tellExplore reports the beginning (nil) or the result of a test to minikafka explore.
func (h *Handle) tellExplore(t testing.TB, passed *bool) {
	if os.Getenv("MINIKAFKA_EXPLORE") == "" {
		return
	}
	name := strings.TrimSuffix(filepath.Base(os.Args[0]), ".test") + "." + t.Name()
	if err := h.call("PUT", "test", map[string]any{"name": name, "kit": "go", "passed": passed}, nil); err != nil {
		t.Log(err)
	}
}

// Launch starts a cluster, ignoring MINIKAFKA_URL. The cluster runs until [Handle.Close] or until this process exits.
func Launch(options ...Option) (*Handle, error) {
	p, ready, err := startProgram(arguments(options))
	if err != nil {
		return nil, err
	}
	h, err := ready.handle(p.path)
	if err != nil {
		return nil, errors.Join(err, p.stop())
	}
	h.program, h.registry = p, ready.SchemaRegistryURL
	return h, nil
}

// Dial connects to a running cluster through any node's URL, such as http://127.0.0.1:9092.
func Dial(address string) (*Handle, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" || u.Host == "" {
		return nil, errors.New("minikafka: the cluster URL must look like http://127.0.0.1:9092")
	}
	var found greeting
	if err := (&Handle{hosts: []string{u.Host}}).call("GET", "cluster", nil, &found); err != nil {
		return nil, err
	}
	found.URL = "http://" + u.Host
	return found.handle("the cluster at " + found.URL)
}

// A greeting is what the ready line and GET /v1/cluster say of a cluster.
type greeting struct {
	Version, Bootstrap, URL, SchemaRegistryURL string
	Client, Admin                              Settings
}

func (g greeting) handle(source string) (*Handle, error) {
	// Later releases keep the control API, so any version is accepted.
	if g.Version == "" {
		return nil, fmt.Errorf("minikafka: %s reports no version; this kit needs %s or later", source, Version)
	}
	h := &Handle{Bootstrap: strings.Split(g.Bootstrap, ","), URL: g.URL, Client: g.Client, Admin: g.Admin}
	h.hosts = append([]string{strings.TrimPrefix(g.URL, "http://")}, h.Bootstrap...)
	return h, nil
}

// Close stops a cluster from [Launch]. For a cluster from [Dial], it only deletes the rules added through this handle. It
// returns an error if a rule never fired. Calling it again has no effect.
func (h *Handle) Close() (err error) {
	h.closed.Do(func() { err = errors.Join(h.checkRules(), h.end()) })
	return err
}

func (h *Handle) end() error {
	if h.program != nil {
		return h.program.stop()
	}
	return h.releaseAll()
}

// Try runs steps until a call fails, and returns that error instead of failing the test. The function must use the Cluster
// passed to it, and must not retain it or share it with another goroutine.
//
//	err := kafka.Try(func(kafka *minikafka.Cluster) { kafka.Kill(2) })
func (h *Handle) Try(steps func(*Cluster)) (err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case abort:
			err = cause.error
		default:
			panic(cause)
		}
	}()
	steps(&Cluster{Handle: h, t: abort{}})
	return nil
}

// An abort carries an error up to Try.
type abort struct{ error }

func (abort) Helper()           {}
func (abort) Fatal(args ...any) { panic(abort{args[0].(error)}) }

func (c *Cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}
