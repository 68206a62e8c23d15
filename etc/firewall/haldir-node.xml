<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Haldir node</short>
  <description>VRRP adverts, and the messages and commands between the nodes of a haldir pair.</description>
  <protocol value="vrrp"/>
  <port protocol="udp" port="9513"/>
  <port protocol="tcp" port="9513"/>
</service>
