package serve

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

// warnEphemeral warns about a node's ports that are in the ephemeral range. The system may assign
// such a port to an outgoing connection while the node is down, and the next start would find it in
// use.
func warnEphemeral(c *config.Config, log *slog.Logger) {
	lowest, highest, reserved := ephemeralPorts()
	var risky []string
	for _, p := range []struct{ name, address string }{
		{"client", c.Client}, {"peer", c.Peer}, {"admin", c.Admin}, {"etcd", c.Etcd},
	} {
		_, text, _ := net.SplitHostPort(p.address)
		port, err := strconv.Atoi(text)
		if err == nil && port >= lowest && port <= highest &&
			!slices.ContainsFunc(reserved, func(r ports) bool { return r.has(port) }) {
			risky = append(risky, fmt.Sprintf("--%s %s", p.name, p.address))
		}
	}
	if len(risky) > 0 {
		log.Warn("the system may give these ports to other programs' connections while the node is down; "+
			"choose ports below the range, or reserve them",
			"ports", strings.Join(risky, ", "), "range", fmt.Sprintf("%d to %d", lowest, highest),
			"reserve", "sysctl net.ipv4.ip_local_reserved_ports")
	}
}

// ports is an inclusive range of ports.
type ports struct{ lowest, highest int }

func (r ports) has(port int) bool { return port >= r.lowest && port <= r.highest }

// ephemeralPorts returns the range from which Linux assigns ports to outgoing connections, and the
// reserved ports. The range is empty if it is unknown.
func ephemeralPorts() (lowest, highest int, reserved []ports) {
	text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err != nil {
		return 0, -1, nil
	}
	if _, err := fmt.Sscan(string(text), &lowest, &highest); err != nil {
		return 0, -1, nil
	}
	text, _ = os.ReadFile("/proc/sys/net/ipv4/ip_local_reserved_ports") // assume none if it can't be read
	return lowest, highest, parsePorts(string(text))
}

// parsePorts reads a list such as 8080,9000-9010.
func parsePorts(text string) (all []ports) {
	for _, part := range strings.Split(strings.TrimSpace(text), ",") {
		from, to, isRange := strings.Cut(part, "-")
		lowest, err := strconv.Atoi(from)
		highest := lowest
		if isRange && err == nil {
			highest, err = strconv.Atoi(to)
		}
		if err == nil {
			all = append(all, ports{lowest, highest})
		}
	}
	return all
}
