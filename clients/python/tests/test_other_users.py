"""What the client does about the other users of its machine."""

import os

import pytest

import rs2p


def test_a_socket_directory_of_another_user_in_a_shared_place_is_ignored(tmp_path, monkeypatch):
    tmp_path.chmod(0o1777)
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(tmp_path))
    with rs2p.sync(name="theirs", memory=True):
        assert (tmp_path / "rs2p/theirs.sock").exists()
        # The link in the data directory would lead to the node as well.
        monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "other"))
        rs2p.attach("theirs").close()
        monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
        with pytest.raises(rs2p.Unreachable):
            rs2p.attach("theirs")
