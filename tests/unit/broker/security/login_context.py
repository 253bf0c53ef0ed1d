"""A minimal node for a SASL listener, with time and metadata that a test sets."""

from __future__ import annotations

import random
from collections.abc import Callable

from broker.metadata.image import MetadataImage
from broker.security.sasl_config import LoginContext
from tests.support.clock import ManualClock
from tests.support.controller import SeededRandom, image_of
from tests.support.loop_executor import LoopExecutor, Slowness


def surroundings(clock: ManualClock, image: Callable[[], MetadataImage] = image_of) -> LoginContext:
    return LoginContext(clock, SeededRandom(), LoopExecutor(random.Random(1), Slowness(0)), image)
