package programs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPython(t *testing.T) {
	env := t.TempDir()
	python := filepath.Join(env, "bin", "python")
	run(t, "python3", "-m", "venv", env)
	run(t, python, "-m", "pip", "install", "--no-compile", "-r", "testdata/requirements.txt")
	c := startCluster(t, 3)
	for _, library := range []string{"aetcd", "etcd3gw"} {
		t.Run(library, func(t *testing.T) { run(t, python, "testdata/with_"+library+".py", c.follower().etcd) })
	}
	t.Run("patroni", func(t *testing.T) {
		leader := c.leader()
		patroni := start(t, python, "-u", "testdata/with_patroni.py", leader.etcd)
		patroni.await("kill the node")
		leader.stop(os.Kill)
		patroni.await("failed over")
	})
}

func TestJava(t *testing.T) {
	file := filepath.Join(t.TempDir(), "classpath")
	run(t, "mvn", "-q", "-B", "-f", "testdata/pom.xml", "dependency:build-classpath", "-Dmdep.outputFile="+file)
	classpath, err := os.ReadFile(file)
	require.NoError(t, err)
	run(t, "java", "-cp", string(classpath), "testdata/WithJetcd.java", startCluster(t, 3).urls())
}
