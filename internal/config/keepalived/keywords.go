package keepalived

import (
	"maps"
	"strings"
)

// keywords lists the keywords of each block in keepalived 2.0 to 2.4. The block "" is the top level. It maps each
// keyword to a text that explains how haldir behaves without it. The text is empty if the keyword is translated, and
// begins with the constant todo if the user has to do something. The report omits the texts noNeed and aboutMail.
var keywords = map[string]map[string]string{
	"": textByKeyword(map[string]string{
		"": `global_defs vrrp_instance vrrp_sync_group vrrp_script vrrp_track_process track_file vrrp_track_file
			virtual_server virtual_server_group interface_up_down_delays`,
		todo + notMoving:   "static_ipaddress static_routes static_rules",
		todo + noSSL:       "SSL",
		todo + noNamespace: "net_namespace net_namespace_ipvs namespace_with_ipsets",
		todo + noInstances: "instance use_pid_dir",
		todo + noBFD:       "bfd_instance",
		noSpacing:          "garp_group",
		noPolling:          "linkbeat_interfaces linkbeat_use_polling",
		noNeed:             "track_group child_wait_time",
	}),
	"global_defs": textByKeyword(map[string]string{
		"": `script_user vrrp_version vrrp_garp_master_delay vrrp_garp_master_repeat vrrp_garp_master_refresh
			vrrp_garp_interval vrrp_min_garp vrrp_strict lvs_sync_daemon lvs_timeouts vrrp_mcast_group4
			vrrp_mcast_group6 enable_script_security set_supplementary_groups`,
		aboutMail: `notification_email notification_email_from smtp_server smtp_helo_name smtp_connect_timeout
			smtp_alert smtp_alert_vrrp smtp_alert_checker no_email_faults no_checker_emails email_faults`,
		todo + noSNMP: `enable_snmp_vrrp enable_snmp_checker enable_snmp_rfc enable_snmp_rfcv2 enable_snmp_rfcv3
			enable_traps enable_snmp_keepalived snmp_socket snmp_server snmp_vs_stats_update_interval
			snmp_rs_stats_update_interval enable_dbus dbus_service_name dbus_no_interface_name state_dump_file
			stats_dump_file json_dump_file`,
		todo + noFIFO: `notify_fifo notify_fifo_script vrrp_notify_fifo vrrp_notify_fifo_script lvs_notify_fifo
			lvs_notify_fifo_script fifo_write_vrrp_states_on_reload vrrp_notify_priority_changes`,
		todo + noStartup:  "startup_script startup_script_timeout shutdown_script shutdown_script_timeout",
		noDelay:           "vrrp_startup_delay vrrp_delay_after_boot",
		noSwap:            "vrrp_no_swap checker_no_swap",
		noRepeat:          "vrrp_garp_master_refresh_repeat",
		noLowerGARP:       "vrrp_garp_lower_prio_delay vrrp_garp_lower_prio_repeat",
		noSpacing:         "vrrp_gna_interval",
		noLowerPrio:       "vrrp_lower_prio_no_advert vrrp_higher_prio_send_advert",
		noAdverts:         "vrrp_down_timer_adverts",
		todo + noSchedule: "reload_time_file reload_repeat",
		noReloadFile:      "reload_file",
		noFlush:           "lvs_flush lvs_flush_on_stop lvs_flush_onstop",
		noExtraGARP:       "vrrp_garp_extra_if vrrp_vmac_garp_intvl",
		noOwner:           "vrrp_owner_ignore_adverts",
		noAffinity:        "vrrp_cpu_affinity checker_cpu_affinity",
		noUmask:           "umask",
		noIGMP:            "disable_local_igmp",
		noGroupMark:       "nftables_ipvs",
		// These only concern keepalived's own processes, files, logs and firewall tables, or ask for what haldir always
		// does, or refine a keyword that is reported.
		noNeed: `router_id default_interface use_symlink_paths vrrp_skip_check_adv_addr vrrp_check_unicast_src
			dynamic_interfaces reload_check_config include_check max_auto_priority min_auto_priority_delay
			vrrp_priority checker_priority bfd_priority bfd_no_swap bfd_cpu_affinity vrrp_rt_priority
			checker_rt_priority bfd_rt_priority vrrp_rlimit_rttime checker_rlimit_rttime bfd_rlimit_rttime
			vrrp_rlimit_rtime checker_rlimit_rtime bfd_rlimit_rtime nftables nftables_priority nftables_counters
			nftables_ifindex nftables_ipvs_priority nftables_ipvs_start_fwmark vrrp_iptables vrrp_ipsets
			tmp_config_directory config_save_dir process_names process_name vrrp_process_name
			checker_process_name lvs_process_name bfd_process_name checker_log_all_failures
			vrrp_netlink_cmd_rcv_bufs vrrp_netlink_cmd_rcv_bufs_force vrrp_netlink_monitor_rcv_bufs
			vrrp_netlink_monitor_rcv_bufs_force lvs_netlink_cmd_rcv_bufs lvs_netlink_cmd_rcv_bufs_force
			lvs_netlink_monitor_rcv_bufs lvs_netlink_monitor_rcv_bufs_force process_monitor_rcv_bufs
			process_monitor_rcv_bufs_force vrrp_rx_bufs_policy vrrp_rx_bufs_multiplier rs_init_notifies
			log_unknown_vrids vmac_prefix vmac_addr_prefix random_seed data_use_instance child_wait_time
			json_version iproute_usr_dir iproute_etc_dir`,
	}),
	"vrrp_instance": textByKeyword(map[string]string{
		"": `state interface virtual_router_id priority advert_int version authentication virtual_ipaddress
			virtual_ipaddress_excluded virtual_routes virtual_rules track_interface track_script track_file
			track_process nopreempt preempt preempt_delay unicast_peer unicast_src_ip use_vmac notify notify_master
			notify_backup notify_fault notify_stop garp_master_delay garp_master_repeat garp_master_refresh
			lvs_sync_daemon_interface strict_mode accept dont_track_primary v3_checksum_as_v2 old_unicast_checksum
			auth_hmac`,
		todo + noGroup: "mcast_dst_ip",
		todo + noBFD:   "track_bfd",
		todo + noFIFO:  "notify_priority_changes",
		todo + noVRF:   "vrf",
		aboutMail:      "smtp_alert",
		noRepeat:       "garp_master_refresh_repeat",
		noLowerGARP:    "garp_lower_prio_delay garp_lower_prio_repeat",
		noLowerPrio:    "lower_prio_no_advert higher_prio_send_advert",
		noAdverts:      "down_timer_adverts",
		noStop:         "notify_deleted",
		"a master always accepts packets to its addresses":                                "no_accept",
		"adverts to peers have a TTL of 255":                                              "unicast_ttl",
		"adverts are sent from the first address of the interface":                        "mcast_src_ip",
		"adverts are sent from the virtual MAC address, as the standard requires":         "vmac_xmit_base",
		"haldir reports a second master by peer_lost in [vrrp.notify], and in its status": "notify_master_rx_lower_pri",
		"the addresses use the MAC address of the interface":                              "use_ipvlan use_vmac_addr",

		noExtraGARP:         "garp_extra_if vmac_garp_intvl",
		noOwner:             "owner_ignore_adverts",
		noPolling:           "linkbeat_use_polling",
		noSourceFault:       "track_src_ip",
		noPromote:           "promote_secondaries",
		todo + noPeerFault:  "unicast_fault_no_peer",
		todo + noNativeIPv6: "native_ipv6",
		noNeed: `skip_check_adv_addr check_unicast_src timer_expired_backup thread_timer_expired debug
			kernel_rx_buf_size no_virtual_ipaddress`,
	}),
	"authentication": textByKeyword(map[string]string{"": "auth_type auth_pass"}),
	"auth_hmac":      textByKeyword(map[string]string{"": "key active_key mode anti_replay time_window"}),
	"vrrp_sync_group": textByKeyword(map[string]string{
		"": `group track_interface track_script track_file track_process notify notify_master notify_backup
			notify_fault notify_stop global_tracking sync_group_tracking_weight`,
		todo + noBFD:  "track_bfd",
		todo + noFIFO: "notify_priority_changes",
		aboutMail:     "smtp_alert",
		noStop:        "notify_deleted",
	}),
	"vrrp_script": textByKeyword(map[string]string{
		"":         "script interval timeout weight rise fall user",
		noInitFail: "init_fail",
	}),
	"vrrp_track_process": textByKeyword(map[string]string{
		"": "process weight quorum quorum_max delay terminate_delay fork_delay",
		"arguments match if they are consecutive words of the command line": "param_match full_command",
	}),
	"track_file": textByKeyword(map[string]string{
		"": "file weight",
		"haldir does not create the file, and reads a missing one as 0": "init_file",
	}),
	"virtual_server": textByKeyword(map[string]string{
		"": `lvs_sched lb_algo lvs_method lb_kind protocol persistence_timeout persistence_granularity
			persistence_engine sh-port sh-fallback mh-port mh-fallback flag-1 flag-2 ops quorum hysteresis
			sorry_server inhibit_on_failure real_server delay_loop connect_timeout retry delay_before_retry
			virtualhost weight quorum_up quorum_down sorry_server_lvs_method sorry_server_inhibit`,
		aboutMail:                  "smtp_alert",
		"backups always check too": "ha_suspend",
		"when haldir stops, it runs only the programs in [vrrp.notify]": "omega",
		noWarmup: "warmup",
		noNeed:   "alpha flag-3 ip_family snmp_name log_all_failures hashed",
	}),
	"real_server": textByKeyword(map[string]string{
		"": `weight uthreshold lthreshold inhibit_on_failure delay_loop connect_timeout retry delay_before_retry
			virtualhost TCP_CHECK HTTP_GET SSL_GET SMTP_CHECK DNS_CHECK MISC_CHECK PING_CHECK UDP_CHECK notify_up
			notify_down lvs_method`,
		todo + noBFD:       "BFD_CHECK",
		todo + noFileCheck: "FILE_CHECK",
		noWarmup:           "warmup",
		aboutMail:          "smtp_alert",
		noNeed:             "alpha snmp_name log_all_failures",
	}),
	"url": textByKeyword(map[string]string{
		"":              "path status_code virtualhost regex regex_options",
		todo + noDigest: "digest",
		noRegexp:        "regex_no_match regex_stack regex_min_offset regex_max_offset",
		noNeed:          "tls_compliant",
	}),
}

const (
	todo = "do: "

	noNeed    = "haldir needs no such setting"
	aboutMail = "translator.mail reports it if keepalived sends mail"
	noBFD     = "haldir does not support BFD: to detect a broken path, use a tracker with the key gateway"
	noFIFO    = "haldir has no FIFO: set a program with the key any in [vrrp.notify] instead"
	noGroup   = "haldir uses only the standard multicast group: " +
		"remove this from keepalived on all nodes before you switch"
	noDelay = "haldir takes part in elections as soon as its trackers have passed. " +
		"If the delay is for a switch port that spanning tree blocks after a boot, set portfast on that port, " +
		`or add { gateway = "ROUTER", by = "arp", interface = "INTERFACE" } to track. ` +
		"But while that tracker fails on both nodes, no other tracker moves the address"
	noSwap = "needs no setting: with enough memory, haldir locks its program there, " +
		"and its systemd unit keeps it out of swap (docs/reference/host.md)"
	noSpacing   = "spacing in [vrrp.garp] applies to each virtual router"
	noRepeat    = "each refresh sends one announcement"
	noLowerGARP = "after a second master has disappeared, haldir announces the addresses as after a takeover"
	noLowerPrio = "two masters always receive each other's adverts, and the one that remains announces the addresses"
	noAdverts   = "a backup takes over after three missing adverts"
	noStop      = "in this case haldir runs the stop program of [vrrp.notify]"
	notMoving   = "haldir changes only what moves between the nodes: add this to the network configuration of the host"
	noSSL       = "set ca, certificate and key in [service.check] instead"
	noNamespace = "set NetworkNamespacePath= in a drop-in of haldir.service instead"
	noInstances = "to run several instances of haldir on one host, use --run-dir and --state-dir"
	noSNMP      = "haldir has no SNMP, D-Bus or dump files: use `haldir status --json`, or the metrics at [api] listen"
	noStartup   = "use ExecStartPre= and ExecStopPost= in a drop-in of haldir.service instead"
	noVRF       = "haldir does not create VRFs: add the interface to the VRF in the network configuration of the host"
	noDigest    = "haldir does not compare digests: set a text of the page instead, as in expect = { body = \"...\" }"
	noRegexp    = "haldir supports only a regular expression in Go syntax that must match somewhere in the page"

	noPolling    = "haldir doesn't poll interfaces, so it only notices a lost link if the driver reports it to the kernel"
	noSchedule   = "haldir doesn't schedule reloads: run `haldir reload` from a systemd timer instead"
	noReloadFile = "haldir doesn't create a file while it reloads, but `haldir reload` waits until it's done"
	noFlush      = "haldir never flushes the IPVS table, so services that aren't in its config stay there"
	noExtraGARP  = "to repeat announcements at your own interval, set refresh in [vrrp.garp]"
	noOwner      = "if two nodes have priority 255, only one of them stays master"
	noAffinity   = "haldir runs on any CPU, unless you set CPUAffinity= in a drop-in of haldir.service"
	noUmask      = "scripts get haldir's umask, which you can set with UMask= in a drop-in of haldir.service"
	noIGMP       = "haldir leaves net.ipv4.igmp_link_local_mcast_reports alone, so set it to 0 yourself if you need that"
	noGroupMark  = "each address and port of a virtual_server_group is balanced separately: " +
		"if they must share persistence, set fwmark in the service"
	noSourceFault = "haldir doesn't track the source address of adverts"
	noPromote     = "haldir only turns on this sysctl while it removes an address, so set it yourself if you need it"
	noPeerFault   = "there are no peers, so keepalived stayed in the fault state, but haldir uses multicast: set peers"
	noNativeIPv6  = "haldir takes the family from the VIPs, so it sends IPv4 adverts here"
	noInitFail    = "when haldir starts, one success brings a tracker up, whatever rise says"
	noWarmup      = "haldir checks right away when it starts"
	noFileCheck   = "haldir doesn't read the file, so the server gets clients at its configured weight, " +
		"even if the file took it out of the pool: use `haldir weight`, `drain` and `disable` instead"
	noCheckSocket = "haldir can't set the source port or firewall mark of a check: " +
		"make sure that the check passes without it, with `haldir check --probe`"
	noHTTP10 = "haldir sends its checks as HTTP/1.1"
)

// listKeywords are the keywords whose block is a list, or is not translated.
var listKeywords = strings.Fields(`virtual_ipaddress virtual_ipaddress_excluded virtual_routes virtual_rules
	track_interface track_script track_process track_bfd unicast_peer notification_email group virtual_server_group
	interface_up_down_delays static_ipaddress static_routes static_rules track_group garp_group linkbeat_interfaces
	bfd_instance SSL BFD_CHECK FILE_CHECK`)

// init adds the keywords of the checkers, which have most of them in common.
func init() {
	const common = "retry delay_before_retry delay_loop "
	const network = "connect_ip connect_port connect_timeout bindto bind_if "
	other := map[string]string{
		todo + noCheckSocket: "bind_port fwmark",
		noWarmup:             "warmup",
		noNeed:               "alpha log_all_failures",
	}
	ownKeywords := map[string]string{
		"TCP_CHECK":  network,
		"PING_CHECK": network,
		"SMTP_CHECK": network + "helo_name host",
		"host":       network,
		"DNS_CHECK":  network + "type name",
		"HTTP_GET":   network + "nb_get_retry url virtualhost",
		"SSL_GET":    network + "nb_get_retry url virtualhost sni_name",
		"MISC_CHECK": "misc_path misc_timeout misc_dynamic user",
		"UDP_CHECK":  network + "payload require_reply",
	}
	for check, own := range ownKeywords {
		all := maps.Clone(other)
		all[""] = common + own
		if strings.HasSuffix(check, "GET") {
			all[noNeed] += " fast_recovery tls_compliant enable_sni"
			all[noHTTP10] = "http_protocol"
		}
		if check == "UDP_CHECK" {
			all["the length of the reply does not matter"] = "min_reply_length max_reply_length"
		}
		keywords[check] = textByKeyword(all)
	}
	keywords["vrrp_track_file"] = keywords["track_file"]
}

// textByKeyword inverts a map whose values are lists of keywords. The result maps each keyword to its text.
func textByKeyword(lists map[string]string) map[string]string {
	all := map[string]string{}
	for text, words := range lists {
		for word := range strings.FieldsSeq(words) {
			all[word] = text
		}
	}
	return all
}

// reportUntranslated reports every statement that was not translated.
func reportUntranslated(s *statement, ns *notes) {
	for _, c := range s.block {
		text, known := s.known[c.name]
		action, isToDo := strings.CutPrefix(text, todo)
		inList := s.known == nil
		switch {
		case c.used:
			if known {
				reportUntranslated(c, ns)
			}
		case text == noNeed, text == aboutMail: // the report omits these
		case inList && s.name != "interface_up_down_delays": // an entry of a list is no keyword
		case inList:
			ns.differs(c.Place, c.text(),
				"only tracked interfaces can have a delay, not the interface of the virtual router")
		case isToDo:
			ns.todo(c.Place, c.name, "%s", action)
		case text == "" && c.hasBraces:
			ns.todo(c.Place, c.text(), "keepalived does not use it, so it was left out")
		case text != "":
			ns.differs(c.Place, c.name, "%s", text)
		}
	}
}
