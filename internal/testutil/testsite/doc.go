// Package testsite starts real daemons for tests, on hosts that are connected by switches. A host has its own
// processes, network and /etc, so haldir and other programs run there with their usual commands and paths.
//
//	s := testsite.New(t)
//	web1 := s.Host("web1").Plug("eth0", "lan", "192.0.2.2/24")
//	web1.Write(testsite.ConfigPath, config, 0o644)
//	web1.Start("haldir run")
//
// Everything ends with the test. If it fails, it logs the last lines of each daemon.
package testsite
