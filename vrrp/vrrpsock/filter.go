package vrrpsock

import (
	"golang.org/x/net/bpf"

	"github.com/haldir-lb/haldir/vrrp"
)

// filter returns a BPF program for a raw socket that accepts only the packets of these VRIDs, so
// that other virtual routers on the link do not wake this process. Messages that are too short to
// have a VRID count as VRID 0. Package vrrp checks and counts the accepted packets.
func filter(vrids vrrp.VRIDs, family vrrp.Family) []bpf.Instruction {
	var loadOffset bpf.Instruction = bpf.LoadMemShift{Off: 0} // X = length of the IPv4 header
	if family == vrrp.IPv6 {
		loadOffset = bpf.LoadConstant{Dst: bpf.RegX} // the kernel removes the header
	}
	return acceptVRIDs(vrids, loadOffset)
}

// acceptVRIDs returns a BPF program that accepts only VRRP messages with these VRIDs. loadOffset is its first
// instruction, and must load the message's offset within the packet into register X.
func acceptVRIDs(vrids vrrp.VRIDs, loadOffset bpf.Instruction) []bpf.Instruction {
	const (
		accept = 1 << 16 // the number of bytes to keep: the whole packet
		words  = len(vrrp.VRIDs{})
	)
	program := []bpf.Instruction{
		loadOffset,
		bpf.LoadExtension{Num: bpf.ExtLen},
		bpf.ALUOpX{Op: bpf.ALUOpSub}, // A = length of the message

		// A message of less than 2 bytes counts as VRID 0.
		bpf.JumpIf{Cond: bpf.JumpLessThan, Val: 2, SkipFalse: 2},
		bpf.LoadConstant{Dst: bpf.RegA, Val: 0},
		bpf.Jump{Skip: 1},
		bpf.LoadIndirect{Off: 1, Size: 1}, // A = VRID

		// Find the VRID's place in the set: bit VRID%32 of word VRID/32.
		bpf.StoreScratch{Src: bpf.RegA, N: 0},
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: 31},
		bpf.TAX{}, // X = bit
		bpf.LoadScratch{Dst: bpf.RegA, N: 0},
		bpf.ALUOpConstant{Op: bpf.ALUOpShiftRight, Val: 5}, // A = word
	}

	// BPF has no tables, so a chain of comparisons loads that word into A.
	for i, word := range vrids {
		const instructionsPerWord = 3
		wordsLeft := words - 1 - i
		program = append(program,
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(i), SkipFalse: 2},
			bpf.LoadConstant{Dst: bpf.RegA, Val: word},
			bpf.Jump{Skip: uint32(instructionsPerWord * wordsLeft)},
		)
	}

	// Accept the packet if bit X of A is set.
	return append(program,
		bpf.ALUOpX{Op: bpf.ALUOpShiftRight},
		bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 1},
		bpf.RetConstant{Val: accept},
		bpf.RetConstant{Val: 0},
	)
}
