"""Objects that applications keep by redis-om, as documents or as hashes. See ../redis-om-python.long.ts. Arguments: two nodes' ports."""
import datetime
import sys
from typing import List, Optional

import redis
from redis_om import EmbeddedJsonModel, Field, HashModel, JsonModel, NotFoundError, get_redis_connection
from redis_om.checks import has_redis_json

here, there = (get_redis_connection(url='redis://127.0.0.1:%s' % port) for port in sys.argv[1:3])


class Studio(EmbeddedJsonModel):
    city: str
    rooms: int

    class Meta:
        database = here


class Track(EmbeddedJsonModel):
    title: str
    seconds: float

    class Meta:
        database = here


class Album(JsonModel):
    artist: str = Field(index=True)
    year: int
    released: datetime.date
    note: Optional[str] = None
    studio: Studio
    tracks: List[Track]

    class Meta:
        database = here


class Single(HashModel):
    artist: str = Field(index=True)
    year: int
    released: datetime.date

    class Meta:
        database = here


COMMON = {'artist': 'Mílton "Bituca"', 'year': 1972, 'released': datetime.date(1972, 3, 1)}


def album():
    return Album(**COMMON, studio=Studio(city='Rio', rooms=2), tracks=[Track(title='Cais', seconds=165.5)])


def failure(kind, action):
    try:
        action()
    except kind as error:
        return str(error)
    raise AssertionError('%s was not raised' % kind.__name__)


def everyday(model, make, redis_type):
    first = make().save()
    assert there.type(first.key()) == redis_type
    assert model.get(first.pk) == first
    first.update(year=1973)
    assert model.get(first.pk).year == 1973
    first.expire(100)
    assert 0 < there.ttl(first.key()) <= 100

    # A pipeline is a transaction, here over keys of several slots.
    pipeline = model.db().pipeline()
    others = [make().save(pipeline=pipeline) for _ in range(10)]
    assert list(model.all_pks()) == [first.pk]
    pipeline.execute()
    others += model.add([make() for _ in range(10)])
    assert sorted(model.all_pks()) == sorted(one.pk for one in [first, *others])

    assert "no such index" in failure(redis.ResponseError, model.find(model.artist == 'Lô').all).lower()

    assert model.delete(first.pk) == 1
    failure(NotFoundError, lambda: model.get(first.pk))
    model.delete_many(others)
    assert list(model.all_pks()) == []


def embedded():
    saved = album().save()
    saved.update(studio__city='Niterói')
    saved.tracks.append(Track(title='Lilia', seconds=154))
    saved.save()
    assert Album.get(saved.pk) == saved
    assert there.json().get(saved.key(), '$.studio.city') == ['Niterói']
    assert there.json().get(saved.key(), '$.tracks[?(@.seconds<160)].title') == ['Lilia']
    Album.delete(saved.pk)


assert has_redis_json(here)
everyday(Album, album, 'ReJSON-RL')
everyday(Single, lambda: Single(**COMMON), 'hash')
embedded()
print('flow')
