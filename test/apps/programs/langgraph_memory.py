"""The documented flows of LangGraph's Redis checkpointers and store. See ../search-applications.long.ts."""
import asyncio
import logging
import operator
import os
from typing import Annotated, TypedDict

from langgraph.checkpoint.redis import RedisSaver
from langgraph.checkpoint.redis.aio import AsyncRedisSaver
from langgraph.checkpoint.redis.shallow import ShallowRedisSaver
from langgraph.graph import START, StateGraph
from langgraph.store.redis import RedisStore
from langgraph.types import Command, interrupt

URL = os.environ['REDIS_URL']
WORDS = ['pizza', 'pasta', 'jazz']
# The libraries log some errors and continue.
logged = []
handler = logging.Handler(logging.WARNING)
handler.emit = lambda record: logged.append(record.getMessage())
logging.getLogger().addHandler(handler)


class State(TypedDict):
    steps: Annotated[list, operator.add]


def build(saver):
    graph = StateGraph(State)
    graph.add_node('draft', lambda state: {'steps': ['draft']})
    graph.add_node('review', lambda state: {'steps': [interrupt('approve?')]})
    return graph.add_edge(START, 'draft').add_edge('draft', 'review').compile(checkpointer=saver)


def thread(name):
    return {'configurable': {'thread_id': name}}


def pause_and_resume(saver_class, config):
    with saver_class.from_conn_string(URL) as saver:
        saver.setup()
        build(saver).invoke({'steps': ['start']}, config)
    with saver_class.from_conn_string(URL) as saver:
        saver.setup()
        graph = build(saver)
        assert graph.get_state(config).next == ('review',)
        assert graph.invoke(Command(resume='yes'), config) == {'steps': ['start', 'draft', 'yes']}


def history(config):
    with RedisSaver.from_conn_string(URL) as saver:
        saver.setup()
        graph = build(saver)
        states = list(graph.get_state_history(config))
        assert [state.metadata['step'] for state in states] == [2, 1, 0, -1], states
        assert graph.get_state(states[1].config).values == {'steps': ['start', 'draft']}
        assert len(list(saver.list(config, limit=2))) == 2
        assert [found.metadata['step'] for found in saver.list(config, filter={'source': 'input'})] == [-1]
        saver.delete_thread(config['configurable']['thread_id'])
        assert list(saver.list(config)) == [] and saver.get(config) is None


async def asynchronous(config):
    async with AsyncRedisSaver.from_conn_string(URL, ttl={'default_ttl': 60, 'refresh_on_read': True}) as saver:
        await saver.asetup()
        graph = build(saver)
        await graph.ainvoke({'steps': []}, config)
        assert await graph.ainvoke(Command(resume='yes'), config) == {'steps': ['draft', 'yes']}
        assert len([state async for state in graph.aget_state_history(config)]) == 4


def embed(texts):
    return [[text.count(word) + 0.01 for word in WORDS] for text in texts]


def memories():
    index = {'dims': len(WORDS), 'embed': embed, 'distance_type': 'cosine', 'fields': ['text']}
    with RedisStore.from_conn_string(URL, index=index) as store:
        store.setup()
        ada, bob = ('memories', 'ada'), ('memories', 'bob')
        store.put(ada, 'food-1', {'text': 'pasta', 'kind': 'food'})
        store.put(ada, 'food-1', {'text': 'pizza', 'kind': 'food'})
        store.put(ada, 'music-1', {'text': 'jazz', 'kind': 'music'})
        store.put(bob, 'food-1', {'text': 'pasta', 'kind': 'food'})
        assert store.get(ada, 'food-1').value['text'] == 'pizza'
        assert sorted(item.key for item in store.search(ada)) == ['food-1', 'music-1']
        assert [item.key for item in store.search(ada, filter={'kind': 'music'})] == ['music-1']
        assert [item.key for item in store.search(ada, query='jazz', limit=2)] == ['music-1', 'food-1']
        assert sorted(store.list_namespaces()) == [ada, bob]
        store.delete(ada, 'food-1')
        assert store.get(ada, 'food-1') is None and store.get(bob, 'food-1') is not None


pause_and_resume(RedisSaver, thread('order-1'))
history(thread('order-1'))
asyncio.run(asynchronous(thread('order-2')))
pause_and_resume(ShallowRedisSaver, thread('order-3'))
memories()
assert logged == [], logged
print('done')
