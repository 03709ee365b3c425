// Package tickmark writes and reads the header that says for which tick of which periodic job a message was appended.
// A restore can make a job append its latest tick again, at another revision and time. The header lets both messages
// have one idempotency key. Workers also use it to store the key of a job that they set aside.
package tickmark
