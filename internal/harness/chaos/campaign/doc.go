// Package campaign is one run of the chaos command: its clients, its faults and its report. The command's
// documentation lists the faults and the checks.
package campaign
