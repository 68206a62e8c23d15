package report

// Demo is what a part of the demonstration adds to its report.
type Demo struct {
	Part    string // a short name
	InGuest bool   // the figures are those of an emulated guest
	Scenes  []Scene
}

// Scene is a step of the demonstration, in the words and figures that the terminal and the web page share.
type Scene struct {
	Title  string
	Story  string // continues the title
	Status string // the first line of haldir status afterwards
	Lost   string // requests
	Within string // the time in which they were lost
	Broken string // downloads
}
