package monitor

import (
	"fmt"
	"strings"
	"time"
)

// fullFor is how long a port counts as full after it has refused a connection.
const fullFor = time.Minute

// PortFull notes that a port has refused a connection because it has too many.
func (r *requests) PortFull(port Port) { r.lastFull[port].Store(new(time.Now())) }

// portsFull returns a line for each port that is full. It has no counts, so that the nodes' problems merge into one.
func portsFull(m *Monitor) string {
	var lines []string
	for port := range m.lastFull {
		if at := m.lastFull[port].Load(); at != nil && time.Since(*at) < fullFor {
			lines = append(lines, fmt.Sprintf("the %v port has too many connections, and refuses new ones", Port(port)))
		}
	}
	return strings.Join(lines, "\n")
}
