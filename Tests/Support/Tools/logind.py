#!/usr/bin/python3
"""systemd's login manager as the kubelet sees it, on a message bus of a test's own.

logind.py FOLDER: connects to FOLDER/bus, keeps in FOLDER/delays how many programs hold back a shutdown, and takes its
longest delay from FOLDER/logind.conf.d when it gets the signal to read its settings again. USR1 begins a shutdown, USR2
calls it off. Needs python3-dbus and python3-gi.
"""
import glob, os, re, signal, sys
import dbus, dbus.mainloop.glib, dbus.service
from gi.repository import GLib

folder = sys.argv[1]
manager = 'org.freedesktop.login1.Manager'


class Logind(dbus.service.Object):
    delay, held = 5_000_000, 0

    @dbus.service.method('org.freedesktop.DBus.Properties', in_signature='ss', out_signature='v')
    def Get(self, interface, name):
        assert (interface, name) == (manager, 'InhibitDelayMaxUSec')
        return dbus.UInt64(self.delay)

    @dbus.service.method(manager, in_signature='ssss', out_signature='h')
    def Inhibit(self, what, who, why, mode):
        assert (what, mode) == ('shutdown', 'delay')
        ours, theirs = os.pipe()
        self.note(+1)
        GLib.unix_fd_add_full(GLib.PRIORITY_HIGH, ours, GLib.IO_HUP, lambda *_: self.note(-1))
        GLib.idle_add(os.close, theirs)
        return dbus.types.UnixFd(theirs)

    def note(self, change):
        self.held += change
        with open(f'{folder}/delays.new', 'w') as file: file.write(str(self.held))
        os.rename(f'{folder}/delays.new', f'{folder}/delays')
        return False

    @dbus.service.signal(manager, signature='b')
    def PrepareForShutdown(self, begins): pass


class Systemd(dbus.service.Object):
    @dbus.service.method('org.freedesktop.systemd1.Manager', in_signature='ssi', out_signature='')
    def KillUnit(self, unit, whom, number):
        assert (unit, number) == ('systemd-logind.service', signal.SIGHUP)
        for path in sorted(glob.glob(f'{folder}/logind.conf.d/*.conf')):
            logind.delay = int(re.search(r'^InhibitDelayMaxSec=(\d+)$', open(path).read(), re.M)[1]) * 1_000_000


dbus.mainloop.glib.DBusGMainLoop(set_as_default=True)
bus = dbus.bus.BusConnection(f'unix:path={folder}/bus')
logind = Logind(bus, '/org/freedesktop/login1')
systemd = Systemd(bus, '/org/freedesktop/systemd1')
names = [dbus.service.BusName(name, bus) for name in ('org.freedesktop.systemd1', 'org.freedesktop.login1')]
for number, begins in ((signal.SIGUSR1, True), (signal.SIGUSR2, False)):
    GLib.unix_signal_add(GLib.PRIORITY_HIGH, number, lambda begins=begins: logind.PrepareForShutdown(begins) or True)
logind.note(0)
GLib.MainLoop().run()
