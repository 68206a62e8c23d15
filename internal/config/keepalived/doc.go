// Package keepalived translates configurations of keepalived, and IPVS tables saved
// by ipvsadm, to configurations of haldir.
//
// It reads a file as keepalived does, with includes, variables and conditions. If the file has a
// mistake, the result behaves like keepalived with that file. The result is the text of a haldir
// configuration, with notes on what the user has to do and how haldir differs.
package keepalived
