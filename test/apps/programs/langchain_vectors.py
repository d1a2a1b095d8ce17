"""The documented flows of LangChain's Redis vector store and chat history. See ../search-applications.long.ts."""
import os

from langchain_core.documents import Document
from langchain_core.embeddings import Embeddings
from langchain_redis import RedisChatMessageHistory, RedisConfig, RedisVectorStore
from redisvl.query.filter import Num, Tag, Text

URL = os.environ['REDIS_URL']
WORDS = ['cat', 'dog', 'rocket', 'orbit']
DOCUMENTS = [
    Document('cat', metadata={'topic': 'pets', 'year': 2020}),
    Document('cat cat dog', metadata={'topic': 'pets', 'year': 2021}),
    Document('dog dog rocket cat', metadata={'topic': 'space-travel', 'year': 2022}),
    Document('rocket orbit', metadata={'topic': 'space-travel', 'year': 2023}),
]
SCHEMA = [{'name': 'topic', 'type': 'tag'}, {'name': 'year', 'type': 'numeric'}]


class WordCounts(Embeddings):
    def embed_query(self, text):
        return [text.split().count(word) + 0.01 for word in WORDS]

    def embed_documents(self, texts):
        return [self.embed_query(text) for text in texts]


def expect(documents, *years):
    found = [int(document.metadata['year']) for document in documents]
    assert found == list(years), found


def vector_store(storage, algorithm):
    name = 'articles_%s_%s' % (storage, algorithm)
    config = RedisConfig(
        index_name=name, redis_url=URL, metadata_schema=SCHEMA, storage_type=storage, indexing_algorithm=algorithm
    )
    store = RedisVectorStore(WordCounts(), config=config)
    store.add_documents(DOCUMENTS, ids=['a', 'b', 'c', 'd'])
    expect(store.similarity_search('cat', k=3), 2020, 2021, 2022)
    expect(store.similarity_search('cat', filter=Tag('topic') == 'space-travel'), 2022, 2023)
    expect(store.similarity_search('cat', filter=(Num('year') > 2020) & (Tag('topic') != 'space-travel')), 2021)
    expect(store.similarity_search('cat', filter=Text('text') % 'orb*'), 2023)
    expect(store.similarity_search('cat', distance_threshold=0.2), 2020, 2021)
    (nearest, distance), (_, farther) = store.similarity_search_with_score('cat', k=2)
    assert nearest.page_content == 'cat' and abs(distance) < 1e-5 and 0.09 < farther < 0.11, (distance, farther)
    expect(store.max_marginal_relevance_search('cat', k=2, fetch_k=4, lambda_mult=0.1), 2020, 2023)
    expect(store.as_retriever(search_kwargs={'k': 1}).invoke('orbit'), 2023)
    assert [document.page_content for document in store.get_by_ids(['d'])] == ['rocket orbit']

    reopened = RedisVectorStore.from_existing_index(name, WordCounts(), redis_url=URL)
    assert [document.page_content for document in reopened.similarity_search('orbit', k=1)] == ['rocket orbit']

    assert store.delete(['a'])
    expect(store.similarity_search('cat', k=1), 2021)
    store.index.delete(drop=True)
    assert not store.index.exists()
    assert store.index.client.keys(name + '*') == []


def chat_history():
    history, other = (RedisChatMessageHistory(session, redis_url=URL) for session in ('user-1', 'user-2'))
    history.add_user_message('Where is my parcel?')
    history.add_ai_message('It arrives tomorrow.')
    other.add_user_message('Another parcel')
    assert [message.content for message in history.messages] == ['Where is my parcel?', 'It arrives tomorrow.']
    assert [found['content'] for found in history.search_messages('parcel')] == ['Where is my parcel?']
    history.clear()
    assert (len(history), len(other)) == (0, 1)


vector_store('hash', 'FLAT')
vector_store('json', 'HNSW')
chat_history()
print('done')
