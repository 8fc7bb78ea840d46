"""Other projects' software in a release."""

import dataclasses


@dataclasses.dataclass(frozen=True, order=True)
class Component:
    name: str
    version: str
    purl: str = ""
    location: str = ""
    comment: str = ""
    # For a package of the distribution: its source packages as NAME=VERSION, its own one first.
    sources: tuple[str, ...] = ()
    # Its licenses and notices.
    texts: tuple[str, ...] = dataclasses.field(default=(), compare=False, repr=False)
