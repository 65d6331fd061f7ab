//go:build unix

package minikafka_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	minikafka "minikafka.invalid/minikafka.git/kits/go"
)

// TestChild is a user's test, which the tests below run in a process of its own.
func TestChild(t *testing.T) {
	scene := os.Getenv("KIT_SCENE")
	switch scene {
	case "":
		t.Skip("only other tests run it")
	case "options":
		minikafka.Start(t, minikafka.Brokers(1))
	case "twice":
		minikafka.Start(t)
		minikafka.Start(t)
	case "attach":
		minikafka.Start(t)
		return
	}
	kafka := minikafka.Start(t, minikafka.Brokers(1))
	kafka.Hold(minikafka.When{API: "Produce"})
	fmt.Println("ready")
	_, _ = io.Copy(io.Discard, os.Stdin)
	switch scene {
	case "failure":
		receive(t, send(kafka.Bootstrap[0], "red\x1b[31m"))
		kafka.Expect(minikafka.Node(1).State("killed"))
	case "skip":
		t.Skip()
	case "panic":
		panic("a bug")
	case "timeout":
		// So does the timer of go test -timeout, but perhaps before the cluster has started.
		go panic("test timed out")
		select {}
	}
}

func child(scene string, env ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], "-test.run=^TestChild$", "-test.timeout=5m")
	cmd.Env = append(append(os.Environ(), "KIT_SCENE="+scene, "GORACE=atexit_sleep_ms=0"), env...)
	return cmd
}

func TestWhatGoTestPrints(t *testing.T) {
	t.Parallel()
	shared := "MINIKAFKA_URL=" + minikafka.Start(t, minikafka.Brokers(1)).URL
	for _, c := range []struct {
		scene, env string
		has, lacks []string
	}{
		{"failure", "", []string{"FAIL", "runner_test.go", "not met", `"hold":true`, "Node 1 is running", `ApiVersions v0 of red\x1b[31m`, "INFO"}, []string{"never fired", "\x1b", "expect.go", "start.go"}},
		{"unfired", "", []string{"FAIL", "rule r1 never fired", "events:"}, nil},
		{"panic", "", []string{"FAIL", "events:", "a bug"}, []string{"never fired"}},
		{"skip", "", []string{"PASS"}, []string{"events:"}},
		{"options", shared, []string{"FAIL", "options have no effect"}, nil},
		{"twice", shared, []string{"FAIL", "another test is using the cluster"}, nil},
	} {
		t.Run(c.scene, func(t *testing.T) {
			output, _ := child(c.scene, strings.Fields(c.env)...).CombinedOutput()
			wantText(t, string(output), c.has...)
			for _, part := range c.lacks {
				if strings.Contains(string(output), part) {
					t.Errorf("%q is in:\n%s", part, output)
				}
			}
		})
	}
}

func TestNoCallGoesToAProxy(t *testing.T) {
	t.Parallel()
	proxy := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Error("the proxy got", r.URL) }))
	defer proxy.Close()
	// Go by itself spares 127.0.0.1 and localhost, but not this spelling.
	url := strings.Replace(minikafka.Start(t, minikafka.Brokers(1)).URL, "127.0.0.1", "LOCALHOST", 1)
	output, _ := child("attach", "MINIKAFKA_URL="+url, "HTTP_PROXY="+proxy.URL, "NO_PROXY=", "no_proxy=").CombinedOutput()
	wantText(t, string(output), "PASS")
}

func TestNothingIsLeft(t *testing.T) {
	t.Parallel()
	if signal.Ignored(os.Interrupt) {
		// A shell's background job ignores Ctrl-C, and so would its children, unless it has a handler.
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	}
	for scene, end := range map[string]func(pid int) error{
		"failure":       nil,
		"timeout":       nil,
		"Ctrl-C":        func(pid int) error { return syscall.Kill(-pid, syscall.SIGINT) },
		"kill -9":       func(pid int) error { return syscall.Kill(pid, syscall.SIGKILL) },
		"kill -9 group": func(pid int) error { return syscall.Kill(-pid, syscall.SIGKILL) },
	} {
		t.Run(scene, func(t *testing.T) {
			folder := t.TempDir()
			// The child and its program inherit this pipe, so it ends when both have.
			alive, inherited, err := os.Pipe()
			wantError(t, err, "")
			defer alive.Close()
			cmd := child(scene, "TMPDIR="+folder)
			cmd.ExtraFiles, cmd.Stdout, cmd.SysProcAttr = []*os.File{inherited}, inherited, &syscall.SysProcAttr{Setpgid: true}
			stdin, err := cmd.StdinPipe()
			wantError(t, err, "")
			defer stdin.Close()
			wantError(t, cmd.Start(), "")
			inherited.Close()
			wantError(t, alive.SetDeadline(time.Now().Add(3*time.Minute)), "")

			line, _ := bufio.NewReader(alive).ReadString('\n')
			wantText(t, line, "ready")
			if files, _ := os.ReadDir(folder); len(files) == 0 {
				t.Fatal("the cluster's folder is not in TMPDIR")
			}
			if end == nil {
				stdin.Close()
			} else {
				wantError(t, end(cmd.Process.Pid), "")
			}
			_, err = io.Copy(io.Discard, alive)
			wantError(t, err, "")
			if cmd.Wait() == nil {
				t.Error("the child has passed")
			}
			if files, _ := os.ReadDir(folder); len(files) > 0 {
				t.Errorf("left: %v", files)
			}
		})
	}
}
