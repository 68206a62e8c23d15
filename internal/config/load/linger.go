package load

// checkLinger refuses a linger that cannot work, and warns of one that might not.
func (doc *document) checkLinger(b *vrrpBlock) {
	if b.Linger == 0 {
		return
	}
	if why := doc.config.LingerObstacle(b.VRRP); why != "" {
		doc.report.add(b.at("linger"), problem{
			message: "connections cannot finish on the old master: " + why,
			legal:   "no linger in this block",
		})
		return
	}
	if len(b.Routes) > 0 || len(b.Rules) > 0 {
		doc.report.warn(b.at("linger"), problem{
			message: "the routes and rules of this block leave with the addresses. If the old master needs them to reach " +
				"its clients, their connections hang until the linger is over",
		})
	}
	if len(b.peers) > 0 {
		doc.report.warn(b.at("linger"), problem{
			message: "with peers, this may be a routed network or a cloud. Connections finish on the old master only if " +
				"both nodes are on one Ethernet segment, and both may send from the virtual addresses",
		})
	}
}
