package clients

import (
	"bufio"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// classes returns the class path of the programs in java/. Maven runs only when pom.xml has
// changed, and javac only when a source file has.
var classes = sync.OnceValues(func() (string, error) {
	pom := filepath.Join("java", "pom.xml")
	jars, err := cached("jars", []string{pom}, func(dir string) *exec.Cmd {
		maven := exec.Command("mvn", "-q", "-f", pom, "-Dmaven.repo.local="+os.Getenv("BROKER_MAVEN"),
			"-Dout="+filepath.Join(os.Getenv("HOME"), "maven"), "-DoutputDirectory="+dir,
			"dependency:copy-dependencies")
		maven.Env = append(os.Environ(), "MAVEN_OPTS=-XX:TieredStopAtLevel=1 "+os.Getenv("MAVEN_OPTS"))
		return maven
	})
	if err != nil {
		return "", err
	}
	jars = filepath.Join(jars, "*")
	sources, err := filepath.Glob(filepath.Join("java", "src", "main", "java", "*.java"))
	if err != nil {
		return "", err
	}
	compiled, err := cached("classes", append(sources, pom), func(dir string) *exec.Cmd {
		flags := []string{"-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-proc:none", "-encoding", "UTF-8"}
		return exec.Command("javac", slices.Concat(flags, []string{"-cp", jars, "-d", dir}, sources)...)
	})
	if err != nil {
		return "", err
	}
	resources, err := filepath.Abs(filepath.Join("java", "src", "main", "resources"))
	return strings.Join([]string{compiled, resources, jars}, string(filepath.ListSeparator)), err
})

// cached returns a directory in the user's cache that a command has filled from the inputs.
// Several test processes may call it at once.
func cached(kind string, inputs []string, fill func(dir string) *exec.Cmd) (string, error) {
	hash := sha256.New()
	for _, input := range inputs {
		text, err := os.ReadFile(input)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(hash, "%s %d %s", input, len(text), text)
	}
	cache := os.Getenv("BROKER_CACHE")
	dir := filepath.Join(cache, fmt.Sprintf("%s-%x", kind, hash.Sum(nil)[:8]))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(cache, 0o700); err != nil {
		return "", err
	}
	partial, err := os.MkdirTemp(cache, "partial-*")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(partial)
	if output, err := fill(partial).CombinedOutput(); err != nil {
		return "", fmt.Errorf("building the %s: %w:\n%s", kind, err, output)
	}
	if err := os.Rename(partial, dir); err != nil && !os.IsExist(err) {
		return "", err
	}
	return dir, nil
}

// javaArgs returns the arguments for a JVM that starts quickly and writes only under home,
// followed by args.
func javaArgs(t *testing.T, home string, args ...string) []string {
	t.Helper()
	path, err := classes()
	require.NoError(t, err)
	return append([]string{
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xms128m", "-Xmx512m",
		"-Duser.home=" + home, "-Drocketmq.home.dir=" + home, "-Djava.io.tmpdir=" + home,
		"-Drmq.logback.configurationFile=warnings.logback.xml", "-cp", path,
	}, args...)
}

// jvm is a Java process that runs mqadmin commands and static methods, one at a time. Clients that
// a method starts keep running between calls.
type jvm struct {
	t     *testing.T
	names string
	// home is user.home and ROCKETMQ_HOME. mqadmin reads conf/tools.yml there for each command.
	home     string
	process  *os.Process
	requests io.Writer
	replies  *bufio.Reader
}

// startJVM starts a JVM whose clients use the cluster's name server by default. The flags are
// passed to java.
func (c *cluster) startJVM(flags ...string) *jvm {
	t := c.t
	t.Helper()
	j := &jvm{t: t, names: c.names, home: t.TempDir()}
	args := slices.Concat(flags, []string{"-Drocketmq.namesrv.addr=" + c.names, "Shell"})
	cmd := exec.Command("java", javaArgs(t, j.home, args...)...)
	cmd.Stderr = os.Stderr
	requests, err := cmd.StdinPipe()
	require.NoError(t, err)
	replies, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			log, _ := os.ReadFile(filepath.Join(j.home, "rocketmq.log"))
			t.Logf("the end of the Java clients' log:\n%s", log[max(0, len(log)-4096):])
		}
	})
	j.process, j.requests, j.replies = cmd.Process, requests, bufio.NewReader(replies)
	j.call("Shell.warmUp")
	return j
}

// tryCall runs "Class.method", which is static and takes a String[]. It returns what the JVM has
// written to System.out and System.err since the last call, an exception's stack trace included.
func (j *jvm) tryCall(method string, args ...string) (output, errorText string) {
	j.t.Helper()
	words := append([]string{method}, args...)
	for i, word := range words {
		words[i] = base64.StdEncoding.EncodeToString([]byte(word))
	}
	defer time.AfterFunc(2*waitTime, func() { _ = j.process.Kill() }).Stop()
	_, err := fmt.Fprintln(j.requests, strings.Join(words, " "))
	require.NoError(j.t, err)
	decode := func(word string) string {
		text, err := base64.StdEncoding.DecodeString(strings.TrimSpace(word))
		require.NoError(j.t, err)
		return string(text)
	}
	for {
		line, err := j.replies.ReadString('\n')
		require.NoError(j.t, err, "the JVM exited or hung in %s %q", method, args)
		if reply := strings.Split(line, " "); len(reply) == 3 && reply[0] == "reply" {
			return decode(reply[1]), decode(reply[2])
		}
		j.t.Log(line)
	}
}

// call is tryCall for a method that must write nothing to System.err.
func (j *jvm) call(method string, args ...string) string {
	j.t.Helper()
	output, errorText := j.tryCall(method, args...)
	if errorText != "" {
		j.t.Fatalf("%s %q failed:\n%s%s", method, args, output, errorText)
	}
	return output
}

// tryAdmin runs an mqadmin command with the cluster's name server. A command that fails usually
// prints a stack trace, which is in errorText; some only print a message to output.
func (j *jvm) tryAdmin(args ...string) (output, errorText string) {
	j.t.Helper()
	return j.tryCall("Shell.mqadmin", slices.Concat(args, []string{"-n", j.names})...)
}

// admin is tryAdmin for a command that must write nothing to System.err.
func (j *jvm) admin(args ...string) string {
	j.t.Helper()
	return j.call("Shell.mqadmin", slices.Concat(args, []string{"-n", j.names})...)
}
