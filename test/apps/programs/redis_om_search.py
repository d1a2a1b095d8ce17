"""The documented searches of redis-om for Python. See ../search-applications.long.ts."""
from typing import List

from redis_om import EmbeddedJsonModel, Field, HashModel, JsonModel, Migrator


class Address(EmbeddedJsonModel):
    city: str = Field(index=True)


class Customer(JsonModel):
    name: str = Field(index=True)
    email: str = Field(index=True)
    age: int = Field(index=True, sortable=True)
    bio: str = Field(index=True, full_text_search=True)
    skills: List[str] = Field(index=True)
    address: Address


class Member(HashModel):
    name: str = Field(index=True)
    email: str = Field(index=True)
    age: int = Field(index=True, sortable=True)
    bio: str = Field(index=True, full_text_search=True)


PEOPLE = [
    ('Ada', 36, 'Writes programs for engines', ['math', 'poetry'], 'London'),
    ('Grace', 85, 'Programming compilers', ['math', 'navy'], 'New York'),
    ('Zoë', 20, 'Plays the cello', ['music'], 'London'),
]


def expect(query, *names):
    found = [person.name for person in query.sort_by('age').all()]
    assert found == list(names), found


def searches(model):
    expect(model.find(), 'Zoë', 'Ada', 'Grace')
    expect(model.find(model.name == 'Zoë'), 'Zoë')
    expect(model.find(model.email == 'ada@example.com'), 'Ada')
    expect(model.find(model.name != 'Ada'), 'Zoë', 'Grace')
    expect(model.find((model.age > 20) & (model.age <= 36)), 'Ada')
    expect(model.find(~(model.name == 'Ada') & ((model.age < 30) | (model.name == 'Grace'))), 'Zoë', 'Grace')
    expect(model.find(model.name << ['Ada', 'Grace']), 'Ada', 'Grace')
    expect(model.find(model.bio % 'program'), 'Ada', 'Grace')
    assert model.find().sort_by('-age').first().name == 'Grace'
    assert [person.name for person in model.find().sort_by('age').page(offset=1, limit=1)] == ['Ada']
    assert model.find(model.age >= 36).count() == 2
    model.find(model.name == 'Zoë').update(age=90)
    expect(model.find(), 'Ada', 'Grace', 'Zoë')
    model.find(model.age > 80).delete()
    expect(model.find(), 'Ada')


Migrator().run()
for name, age, bio, skills, city in PEOPLE:
    common = {'name': name, 'email': name.lower() + '@example.com', 'age': age, 'bio': bio}
    Customer(**common, skills=skills, address=Address(city=city)).save()
    Member(**common).save()
# The second run finds that the indexes are up to date.
Migrator().run()
expect(Customer.find(Customer.address.city == 'New York'), 'Grace')
expect(Customer.find(Customer.skills << ['math']), 'Ada', 'Grace')
searches(Customer)
searches(Member)
print('done')
