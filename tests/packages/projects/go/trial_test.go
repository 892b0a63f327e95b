package orders

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// cluster is a `trial serve` that lives as long as one test.
type cluster struct {
	// Environment has the variables that `trial run --exec` gives a program.
	Environment map[string]string
	t           *testing.T
}

// startCluster takes the arguments of `trial serve`. The test fails if Trial's checks find a violation.
func startCluster(t *testing.T, args ...string) cluster {
	t.Helper()
	must(t, os.MkdirAll("trial-runs", 0o755))
	out, err := os.MkdirTemp("trial-runs", "test-")
	must(t, err)
	serve := exec.Command("trial", "serve", "--managed", "--json", "--no-plots", "--port=0", "--out="+out)
	serve.Args = append(serve.Args, args...)
	var log strings.Builder
	serve.Stderr = &log
	stdin, err := serve.StdinPipe()
	must(t, err)
	stdout, err := serve.StdoutPipe()
	must(t, err)
	must(t, serve.Start())
	lines := json.NewDecoder(stdout)
	t.Cleanup(func() {
		must(t, stdin.Close())
		result := struct{ Verdict string }{"error"}
		_ = lines.Decode(&result) // Without a line, the exit code and the log say why.
		if err := serve.Wait(); err != nil || t.Failed() {
			t.Fatalf("Trial's verdict: %s\n%s", result.Verdict, &log)
		}
		must(t, os.RemoveAll(out))
	})
	kafka := cluster{t: t}
	must(t, lines.Decode(&kafka))
	return kafka
}

func (c cluster) brokers() []string {
	return strings.Split(c.Environment["KAFKA_BOOTSTRAP_SERVERS"], ",")
}

// fault injects a fault, or ends all of them with "--heal".
func (c cluster) fault(fault string) {
	c.t.Helper()
	output, err := exec.Command("trial", "fault", "--control", c.Environment["TRIAL_CONTROL"], fault).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%v: %s", err, output)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
