#!/usr/bin/python3
"""systemd's manager of units as the kubelet calls it, on a message bus of a test's own.

systemd.py FOLDER: connects to FOLDER/bus and writes each call as a line into FOLDER/calls. Each job ends at once, that
of a unit with `slow` in its name never, that of one with `bad` with `failed`. Needs python3-dbus and python3-gi.
"""
import sys
import dbus, dbus.mainloop.glib, dbus.service
from gi.repository import GLib

folder = sys.argv[1]
manager = 'org.freedesktop.systemd1.Manager'


def refusal(name): return dbus.exceptions.DBusException('refused', name=f'org.freedesktop.systemd1.{name}')


def plain(value):
    if isinstance(value, list): return [plain(one) for one in value]
    return bool(value) if isinstance(value, dbus.Boolean) else int(value) if isinstance(value, int) else str(value)


def text(properties): return ' '.join(f'{name}={plain(value)}' for name, value in properties)


class Systemd(dbus.service.Object):
    units, jobs = set(), 0

    def note(self, *words):
        with open(f'{folder}/calls', 'a') as file: print(*words, file=file)

    def job(self, unit):
        self.jobs += 1
        path = f'/org/freedesktop/systemd1/job/{self.jobs}'
        result = 'failed' if 'bad' in unit else 'done'
        if 'slow' not in unit:
            # Another job of the same unit ends first.
            GLib.idle_add(lambda: self.JobRemoved(0, '/org/freedesktop/systemd1/job/0', unit, 'canceled'))
            GLib.idle_add(lambda: self.JobRemoved(self.jobs, path, unit, result))
        return path

    @dbus.service.method(manager, in_signature='ssa(sv)a(sa(sv))', out_signature='o')
    def StartTransientUnit(self, unit, mode, properties, others):
        if unit in self.units: raise refusal('UnitExists')
        self.units.add(unit)
        self.note('new', unit, mode, text(properties), *others)
        return self.job(unit)

    @dbus.service.method(manager, in_signature='ss', out_signature='o')
    def StartUnit(self, unit, mode):
        self.note('start', unit, mode)
        return self.job(unit)

    @dbus.service.method(manager, in_signature='sba(sv)', out_signature='')
    def SetUnitProperties(self, unit, isRuntime, properties): self.note('set', unit, bool(isRuntime), text(properties))

    @dbus.service.method(manager, in_signature='ss', out_signature='o')
    def StopUnit(self, unit, mode):
        if unit not in self.units: raise refusal('NoSuchUnit')
        self.units.remove(unit)
        self.note('stop', unit, mode)
        return self.job(unit)

    @dbus.service.method(manager, in_signature='s', out_signature='')
    def ResetFailedUnit(self, unit): raise refusal('NoSuchUnit')

    @dbus.service.signal(manager, signature='uoss')
    def JobRemoved(self, number, job, unit, result): pass


dbus.mainloop.glib.DBusGMainLoop(set_as_default=True)
bus = dbus.bus.BusConnection(f'unix:path={folder}/bus')
systemd = Systemd(bus, '/org/freedesktop/systemd1')
name = dbus.service.BusName('org.freedesktop.systemd1', bus)
systemd.note('ready')
GLib.MainLoop().run()
