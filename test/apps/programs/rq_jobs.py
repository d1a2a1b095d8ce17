"""RQ with its defaults: this adds jobs; the worker is `rq worker`."""
import os

from redis import Redis
from rq import Queue


def double(number):
    with open(os.environ['DONE'], 'a') as done:
        done.write(f'{number}\n')
    return number * 2


if __name__ == '__main__':
    queue = Queue(connection=Redis.from_url(os.environ['REDIS_URL']))
    for number in range(int(os.environ['FIRST']), int(os.environ['JOBS'])):
        queue.enqueue('rq_jobs.double', number)
