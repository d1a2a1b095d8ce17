# redis-py through Sentinel: appends numbers to a list until the key clients:stop exists. See ../sentinel-clients.ts.
import json
import sys
import time

from redis import RedisError
from redis.sentinel import Sentinel

key, settings = sys.argv[1], json.loads(sys.argv[2])
nodes = [('127.0.0.1', port) for port in settings['ports']]
tls = {'ssl': True, 'ssl_ca_certs': settings['caFile']} if 'caFile' in settings else {}
sentinel = Sentinel(nodes, sentinel_kwargs={**settings.get('sentinelLogin', {}), **tls})
client = sentinel.master_for(settings['table'], **settings.get('login', {}), **tls)

number = 0
while True:
    number += 1
    try:
        client.rpush(key, number)
        print('acked', number, flush=True)
        if number % 10 == 0 and client.get('clients:stop'):
            break
    except RedisError as error:
        print('error', type(error).__name__, error, flush=True)
    time.sleep(0.01)
print('done', flush=True)
