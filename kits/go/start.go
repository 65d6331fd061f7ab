// Package minikafka gives each test its own Kafka cluster, and causes faults in it. It works with any Kafka client.
//
//	func TestExpiry(t *testing.T) {
//		kafka := minikafka.Start(t)
//		kafka.Topic("orders", minikafka.TopicSpec{})
//		kafka.Produce("orders", "7", "8")
//		kafka.Advance(8 * 24 * time.Hour)
//		kafka.Expect(minikafka.Topic("orders").Records(0))
//	}
//
// The program is the file that MINIKAFKA_BIN names, else minikafka on the PATH.
//
// A call of a [Cluster] that goes wrong ends its test. [Launch], [Dial] and [Handle.Try] return errors instead, for
// TestMain and for goroutines.
package minikafka

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
)

// Version is the version of this kit. The program must have the same.
const Version = "0.1.0"

// A Handle is a running cluster without a test. It is safe for concurrent use.
type Handle struct {
	// Bootstrap has the brokers as host:port.
	Bootstrap []string
	// URL is the address of the HTTP API, as [Attach] and [Dial] take it.
	URL string
	// Client lets an application in. Admin does so with all rights.
	Client, Admin Settings

	hosts   []string
	program *program // nil if the cluster is somebody else's
	rules   ruleBook
	closed  sync.Once
}

// A Cluster is a [Handle] with the calls that steer it. When a call returns, its change is in force.
//
// A call that goes wrong stops the test as t.Fatal does, so other goroutines than the test's must use [Handle.Try].
type Cluster struct {
	*Handle
	t reporter
}

type reporter interface {
	Helper()
	Fatal(...any)
}

// sharedCluster is held by the test that has the cluster at MINIKAFKA_URL.
var sharedCluster sync.Mutex

// Start starts a cluster of three brokers, which ends with the test. A test that fails logs [Handle.Report], and a
// rule that never fired fails its test.
//
// If MINIKAFKA_URL is set, Start resets that cluster instead. It then takes no options, and one test at a time.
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
		t.Fatal("minikafka: another test has the cluster at MINIKAFKA_URL: unset it, or use go test -p 1 -parallel 1")
	}
	t.Cleanup(sharedCluster.Unlock)
	c := Attach(t, address)
	c.Reset()
	return c
}

// Attach is [Start] for a cluster that runs already. It resets nothing, and the test's end deletes only its own rules.
func Attach(t testing.TB, address string) *Cluster {
	t.Helper()
	h, err := Dial(address)
	return bind(t, h, err)
}

func bind(t testing.TB, h *Handle, err error) *Cluster {
	t.Helper()
	c := &Cluster{h, t}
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
		if panics || t.Failed() {
			t.Log(h.Report())
		}
		h.closed.Do(func() { err = h.end() })
		if err != nil {
			t.Error(err)
		}
	})
	return c
}

// Launch starts a cluster, whatever MINIKAFKA_URL says. It ends with [Handle.Close], or with this process.
func Launch(options ...Option) (*Handle, error) {
	p, ready, err := startProgram(arguments(options))
	if err != nil {
		return nil, err
	}
	h, err := ready.handle(p.path)
	if err != nil {
		return nil, errors.Join(err, p.stop())
	}
	h.program = p
	return h, nil
}

// Dial finds a running cluster by the address of one node, such as http://127.0.0.1:9092.
func Dial(address string) (*Handle, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" || u.Host == "" {
		return nil, errors.New("minikafka: the URL of a cluster looks like http://127.0.0.1:9092")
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
	Version, Bootstrap, URL string
	Client, Admin           Settings
}

func (g greeting) handle(source string) (*Handle, error) {
	if g.Version != Version {
		return nil, fmt.Errorf("minikafka: %s has version %q, and this kit needs %s", source, g.Version, Version)
	}
	h := &Handle{Bootstrap: strings.Split(g.Bootstrap, ","), URL: g.URL, Client: g.Client, Admin: g.Admin}
	h.hosts = append([]string{strings.TrimPrefix(g.URL, "http://")}, h.Bootstrap...)
	return h, nil
}

// Close ends a cluster that was started, and deletes its own rules from one that was found. A rule that never fired
// is an error. A second Close does nothing.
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

// Try runs steps up to the first call that goes wrong, and returns its error. That fails no test. The steps must make
// their calls on the Cluster that they are given, in their own goroutine, and must not keep it.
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
	steps(&Cluster{h, abort{}})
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
