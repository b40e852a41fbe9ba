"""Runs the mesh and sync tests of the installed py2p against `rs2p.py2p`, all at once.

They sleep for fixed times, which a loaded machine can exceed. A test that fails runs again with
longer sleeps, and the output says so.
"""

import importlib
import sys
import time
import traceback
import types
import warnings
from concurrent.futures import ThreadPoolExecutor

from support import interop

from rs2p import py2p


def load():
    [directory] = interop("py").glob("lib/*/site-packages/py2p/test")
    sys.dont_write_bytecode = True
    warnings.filterwarnings("ignore", "Unknown pytest.mark")
    for name, members in {
        "py2p": {"__path__": [], "flags": py2p.flags, "mesh": py2p.mesh, "sync": py2p.sync},
        "py2p.base": {"BaseConnection": py2p.base.BaseConnection, "Message": py2p.base.Message},
        "py2p.test": {"__path__": [str(directory)]},
    }.items():
        sys.modules[name] = types.ModuleType(name)
        vars(sys.modules[name]).update(members)
    return [importlib.import_module(f"py2p.test.test_{name}") for name in ("mesh", "sync")]


def fails(test):
    try:
        test()
    except BaseException as error:
        traceback.print_exc()
        # The next attempt needs the same ports.
        for frame, _ in traceback.walk_tb(error.__traceback__):
            for value in [*frame.f_locals.values(), *frame.f_locals.get("nodes", [])]:
                if isinstance(value, py2p.MeshSocket) and hasattr(value, "node"):
                    value.close()
        return True
    return False


def main():
    modules = load()
    tests = [test for it in modules for name, test in vars(it).items() if name.startswith("test_")]
    assert len(tests) == 14
    for factor in (1, 3, 8):
        for module in modules:
            module.print = lambda *_: None
            module.sleep = lambda seconds, factor=factor: time.sleep(seconds * factor)
        with ThreadPoolExecutor(len(tests)) as pool:
            failed = [test for test, bad in zip(tests, pool.map(fails, tests)) if bad]
        print(f"py2p: {len(tests) - len(failed)} of {len(tests)} passed, sleeps times {factor}")
        if not (tests := failed):
            return
    sys.exit(f"failed: {[test.__name__ for test in tests]}")


if __name__ == "__main__":
    main()
