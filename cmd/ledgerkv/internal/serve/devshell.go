package serve

import (
	"fmt"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/secure"
)

// variable is an environment variable.
type variable struct{ name, value string }

// variables returns what points commands in another terminal at the cluster.
func (c *cluster) variables() (all []variable) {
	if endpoints := c.endpoints(); endpoints != connect.DefaultEndpoints {
		all = append(all, variable{connect.EndpointsVariable, endpoints})
	}
	return append(all, c.tlsVariables(connect.CAVariable, connect.CertVariable, connect.KeyVariable)...)
}

// etcdVariables returns what points etcdctl at the cluster.
func (c *cluster) etcdVariables() []variable {
	all := []variable{{"ETCDCTL_ENDPOINTS", c.etcdEndpoints()}}
	return append(all, c.tlsVariables("ETCDCTL_CACERT", "ETCDCTL_CERT", "ETCDCTL_KEY")...)
}

// tlsVariables returns the user's TLS files under the given names, if the cluster has TLS.
func (c *cluster) tlsVariables(ca, cert, key string) []variable {
	if c.files == (secure.Options{}) {
		return nil
	}
	return []variable{{ca, c.files.CA}, {cert, c.files.Cert}, {key, c.files.Key}}
}

// exports returns the lines that set variables. Windows has two shells, with no syntax for that in common.
func exports(goos string, variables []variable) string {
	var posix, powerShell, cmd string
	for _, v := range variables {
		posix += fmt.Sprintf("  export %s=%s\n", v.name, output.ShellQuoted(v.value))
		powerShell += fmt.Sprintf("  $env:%s='%s'\n", v.name, strings.ReplaceAll(v.value, "'", "''"))
		cmd += fmt.Sprintf("  set \"%s=%s\"\n", v.name, v.value)
	}
	if goos == "windows" && len(variables) > 0 {
		return "In PowerShell:\n" + powerShell + "Or in cmd:\n" + cmd + "\n"
	}
	return posix
}

// inlineExports is exports for the end of a sentence.
func inlineExports(goos string, variables []variable) string {
	if goos == "windows" {
		return "\n" + exports(goos, variables)
	}
	line := " export"
	for _, v := range variables {
		line += " " + v.name + "=" + output.ShellQuoted(v.value)
	}
	return line + "\n"
}

// killAdvice suggests a command that kills the leader.
func killAdvice(goos string, pid int) string {
	if goos == "windows" { // cmd would pass a comment on as arguments.
		return fmt.Sprintf("Kill the leader; the others keep running:\n  taskkill /F /PID %d\n", pid)
	}
	return fmt.Sprintf("  kill -9 %d    # the leader; the others keep running\n", pid)
}
