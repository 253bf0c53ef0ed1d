"""The nightly check of the Compose files' images. These tests pull nothing."""

import pytest

from ops.release import ReleaseError, compose_images
from tests.support.needs import needs_docker

COMPOSE_FILE = """\
services:
  node: {build: ., image: own}
  tools: {image: own}
  unnamed: {build: .}
  store: {image: "${UNSET_IMAGE:-example/store:1}"}
  charts: {image: "example/charts:2", profiles: [monitoring]}
"""


@pytest.mark.long
@pytest.mark.docker
def test_the_images_of_all_profiles_count_unless_they_are_built(tmp_path):
    needs_docker()
    file = tmp_path / "docker-compose.yml"
    file.write_text(COMPOSE_FILE)
    assert compose_images.published_images(file) == {"example/store:1", "example/charts:2"}


def test_each_missing_image_is_reported_with_its_file(monkeypatch, tmp_path):
    def pull(*words):
        if words[-1].startswith("deleted"):
            raise ReleaseError(words[-1])

    images = {"docker-compose.yml": {"deleted:1", "present"}, "docker-compose.tiered.yml": {"deleted:2"}}
    for name in images:
        (tmp_path / name).touch()
    monkeypatch.setattr(compose_images, "published_images", lambda file: images[file.name])
    monkeypatch.setattr(compose_images, "run", pull)
    with pytest.raises(ReleaseError) as raised:
        compose_images.pull_images(tmp_path)
    assert str(raised.value) == "docker-compose.tiered.yml: deleted:2\ndocker-compose.yml: deleted:1"
