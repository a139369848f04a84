// Package run wires a relay from its configuration: the process, the life of one outbox, and the supervisor of
// several. The commands, the demo, the benchmarks and app.Embed all start a relay here. It holds no rule about
// events, and never touches signals or flags.
package run
