// Package partitions defines what a system implements to be measured as the storage of a Kafka-like broker.
package partitions
