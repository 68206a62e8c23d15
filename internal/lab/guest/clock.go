package guest

import (
	"fmt"

	"github.com/haldir-lb/haldir/internal/lab/tsc"
)

// clock is the source of the VM's time.
type clock struct {
	qemuFlags []string
	tscKHz    int64 // the frequency of the time stamp counter; zero if it is unknown
}

func (o Options) clock() clock {
	if o.InstructionClock {
		return instructionClock(o.DoubleSpeed)
	}
	return hostClock()
}

// hostClock follows the time of the host.
func hostClock() clock {
	c := clock{qemuFlags: []string{"-accel", "tcg,thread=multi"}}
	if khz, known := tsc.KHz(); known {
		c.tscKHz = khz
	}
	return c
}

// instructionClock counts 4 ns for each instruction, which is less than a tenth of the speed of a real processor. The
// real-time clock keeps the time of the host, because it has to wake a suspended VM, which executes nothing.
func instructionClock(doubleSpeed bool) clock {
	shift := "2" // an instruction takes 2^shift ns
	if doubleSpeed {
		shift = "1"
	}
	return clock{
		qemuFlags: []string{"-accel", "tcg,thread=single", "-icount", "shift=" + shift + ",sleep=off"},
		tscKHz:    1_000_000, // QEMU counts the nanoseconds of the VM
	}
}

// tscParameter returns the kernel parameter with the frequency of the time stamp counter, which the VM cannot measure
// reliably.
func (c clock) tscParameter() string {
	if c.tscKHz == 0 {
		return ""
	}
	return fmt.Sprintf("tsc_early_khz=%d", c.tscKHz)
}
