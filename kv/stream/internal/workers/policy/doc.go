// Package policy makes the decisions of the workers' scheduler: [Assign] says which job runs where, and [Judge] what
// becomes of a job after an attempt. Both are pure functions. They read no clock, and don't change their arguments.
package policy
