package report

// Demo is what a part of the demonstration adds to its report.
type Demo struct {
	Part    string // a short name
	InGuest bool   // the figures were measured in an emulated VM
	Scenes  []Scene
}

// Outcome sums up a demo that passed, so that the losses in its table don't come as a surprise.
func (d Demo) Outcome() string {
	worst := NoLoss
	for _, s := range d.Scenes {
		worst = min(worst, s.Loss())
	}
	switch worst {
	case NoLoss:
		return "The client didn't lose a single request or download."
	case Expected:
		return "Some steps break things on purpose. Every loss below was expected."
	}
	return "The client lost more than expected, but not enough to fail the demo."
}

// Scene is a step of the demonstration, in the words and figures that the terminal and the web page share.
type Scene struct {
	Title  string
	Story  string // continues the title
	Status string // the first line of haldir status afterward
	Lost   string // requests
	Within string // the outage in which they were lost
	Broken string // downloads
	// Partial is set if some requests were still answered during the outage.
	Partial bool

	// Requests and Downloads say how the losses compare with what the scene expects.
	Requests, Downloads Remark
}

// Loss returns the worse of the scene's two losses.
func (s Scene) Loss() Loss { return min(s.Requests.Loss, s.Downloads.Loss) }

// Remark classifies a loss and gives the reason in a few words.
type Remark struct {
	Loss Loss
	Why  string // empty if nothing was lost
}

// Loss says how a loss compares with what was expected.
type Loss int

// The kinds of loss, worst first. The zero value is Unexpected, so a loss that nobody classified never looks fine.
const (
	Unexpected Loss = iota
	Tolerated       // more than expected, but not enough to fail the demo
	Expected
	NoLoss
)

func (l Loss) String() string {
	switch l {
	case NoLoss:
		return "none"
	case Expected:
		return "expected"
	case Tolerated:
		return "tolerated"
	}
	return "unexpected"
}
