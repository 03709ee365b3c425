// Package workqueue declares what a system implements to run the workloads of work queues.
package workqueue
