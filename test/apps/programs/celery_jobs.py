"""Celery with its defaults: this adds jobs and waits for their results; the worker is `celery -A celery_jobs worker`."""
import os

from celery import Celery

url = os.environ['REDIS_URL']
app = Celery('jobs', broker=url, backend=url)


@app.task(name='double')
def double(number):
    with open(os.environ['DONE'], 'a') as done:
        done.write(f'{number}\n')
    return number * 2


if __name__ == '__main__':
    numbers = range(int(os.environ['FIRST']), int(os.environ['JOBS']))
    results = [double.delay(number) for number in numbers]
    for number, result in zip(numbers, results):
        assert result.get(timeout=60) == number * 2
