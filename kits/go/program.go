package minikafka

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

const (
	startLimit = 2 * time.Minute
	stopLimit  = 30 * time.Second
)

// A program lives until its standard input closes. Go lets no other child inherit that pipe.
type program struct {
	path  string
	cmd   *exec.Cmd
	stdin io.Closer
	log   *os.File // unlinked, so that it neither fills as a pipe does nor stays
}

func startProgram(args []string) (p *program, ready greeting, err error) {
	path, err := exec.LookPath(cmp.Or(os.Getenv("MINIKAFKA_BIN"), "minikafka"))
	if err != nil {
		return nil, ready, fmt.Errorf("minikafka: binary not found: put minikafka %s on the PATH, or set MINIKAFKA_BIN to its path (%w)", Version, err)
	}
	p = &program{path: path, cmd: exec.Command(path, args...)}
	stdout, err := p.spawn()
	if err != nil {
		p.log.Close()
		return nil, ready, fmt.Errorf("minikafka: cannot run %s: %w", path, err)
	}
	read := make(chan error, 1)
	var line greeting
	go func() { read <- json.NewDecoder(stdout).Decode(&line) }()
	select {
	case err = <-read:
		if err == nil {
			return p, line, nil
		}
	case <-time.After(startLimit):
		err = fmt.Errorf("not ready after %v", startLimit)
	}
	log, exit := p.wait()
	if strings.Contains(log, "unexpected argument") || strings.Contains(log, "unrecognized subcommand") {
		return nil, ready, fmt.Errorf("minikafka: %s is too old; this kit needs %s:\n%s", path, Version, log)
	}
	if exit != nil && errors.Is(err, io.EOF) {
		err = exit
	}
	return nil, ready, fmt.Errorf("minikafka: %s did not start (%w):\n%s", path, err, log)
}

func (p *program) spawn() (stdout io.Reader, err error) {
	if p.log, err = os.CreateTemp("", "minikafka-log-"); err != nil {
		return nil, err
	}
	if err = os.Remove(p.log.Name()); err != nil {
		return nil, err
	}
	if p.stdin, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if stdout, err = p.cmd.StdoutPipe(); err != nil {
		return nil, err
	}
	// These variables are the application's, but the program would take them as its own configuration.
	p.cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "KAFKA_") })
	p.cmd.Stderr, p.cmd.SysProcAttr = p.log, ownGroup()
	return stdout, p.cmd.Start()
}

func (p *program) wait() (log string, exit error) {
	defer p.log.Close()
	p.stdin.Close()
	defer time.AfterFunc(stopLimit, func() { _ = p.cmd.Process.Kill() }).Stop()
	exit = p.cmd.Wait()
	return p.lastLines(), exit
}

func (p *program) stop() error {
	if log, exit := p.wait(); exit != nil {
		return fmt.Errorf("minikafka: %s exited abnormally (%w):\n%s", p.path, exit, log)
	}
	return nil
}

func (p *program) lastLines() string {
	info, err := p.log.Stat()
	if err != nil {
		return indented([]string{err.Error()})
	}
	// ReadAt leaves the file's position alone, which is also where the program writes.
	tail := make([]byte, min(info.Size(), 16<<10))
	n, _ := p.log.ReadAt(tail, info.Size()-int64(len(tail)))
	return indented(last(20, strings.Split(strings.TrimSpace(string(tail[:n])), "\n")))
}
