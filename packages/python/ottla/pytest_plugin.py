"""The pytest fixture `ottla_cluster`."""

import sys
from collections.abc import Iterator

import pytest

from ottla.cluster import Cluster


def pytest_configure(config: pytest.Config) -> None:
    """Declares the marker."""
    config.addinivalue_line("markers", "ottla(nodes=1, topics=(), settings=None): configures the fixture ottla_cluster")


@pytest.fixture
def ottla_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A new cluster for each test. `@pytest.mark.ottla(nodes=3, topics=["orders:3"])` configures it."""
    marker = request.node.get_closest_marker("ottla")
    with Cluster(*(marker.args if marker else ()), **(marker.kwargs if marker else {})) as cluster:
        yield cluster
    # pytest shows this with a failed test.
    sys.stderr.write(cluster.log)
