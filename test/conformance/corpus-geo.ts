/** Conformance cases for geospatial commands. */
import { type Sequence, sequence } from './sequence.js';

const SICILY =
  'geoadd s 13.361389 38.115556 Palermo 15.087269 37.502669 Catania 12.758489 38.788135 edge1 17.241510 38.788135 edge2';

export const geoCorpus: readonly Sequence[] = [
  sequence(
    'GEOADD, GEOPOS, GEOHASH, GEODIST',
    `${SICILY}
     ${SICILY}
     geoadd s ch 13 38 Palermo
     geoadd s xx 1 2 new
     geoadd s nx 1 2 Palermo 3 4 new
     geoadd s nx xx 1 2 a
     geoadd s gt 1 2 a
     geoadd s 1 2
     geoadd s 1 2 a b
     geoadd s nx ch nx
     geoadd s x 2 a
     geoadd s 1 nan a
     geoadd s 181 2 a
     geoadd s 1 86 a
     geoadd s inf 1 a
     zscore s Palermo
     zrange s 0 -1 withscores
     geopos s Palermo none Catania
     geopos s
     geopos none a
     geohash s Palermo none Catania
     geohash none a
     geodist s Palermo Catania
     geodist s Palermo Catania km
     geodist s Palermo Catania MI
     geodist s Palermo Catania ft
     geodist s Palermo Palermo
     geodist s Palermo none
     geodist none a b
     geodist s Palermo Catania foo
     geodist s Palermo Catania m m
     geodist none a b foo
     set str v
     geopos str a
     geohash str a
     geodist str a b
     geoadd str 1 2 a
     geoadd e -180 -85.05112878 corner 0 0 zero 179.9999 85.05 far -0.0001 0.0001 near
     geopos e corner zero far near
     geohash e corner zero far near
     zrange e 0 -1 withscores`,
  ),
  sequence(
    'GEOSEARCH',
    `${SICILY}
     geosearch s fromlonlat 15 37 byradius 200 km asc
     geosearch s fromlonlat 15 37 byradius 200 km desc withdist withhash withcoord
     geosearch s fromlonlat 15 37 bybox 400 400 km asc withcoord withdist
     geosearch s frommember Palermo byradius 200 km asc withdist
     geosearch s frommember Palermo byradius 200 km count 1
     geosearch s frommember Palermo byradius 999 km count 2 desc
     geosearch s frommember Palermo byradius 200 km any
     geosearch s frommember Palermo byradius 0 km
     geosearch s fromlonlat 100 -50 byradius 1 m
     geosearch s fromlonlat 15 37 byradius 30000 km asc
     geosearch s fromlonlat 15 37 bybox 1 1 mi
     geosearch s frommember none byradius 1 km
     geosearch none frommember x byradius 1 km
     geosearch none fromlonlat 1 1 byradius 1 km withdist
     geosearch s fromlonlat 15 37 frommember Palermo byradius 1 km
     geosearch s frommember Palermo fromlonlat 15 37 byradius 1 km
     geosearch s byradius 1 km asc count 1
     GeoSearch s fromlonlat 15 37 asc count 1
     geosearch s fromlonlat 15 37 byradius 1 km bybox 1 1 km
     geosearch s fromlonlat 15 37 byradius -1 km
     geosearch s fromlonlat 15 37 byradius x km
     geosearch s fromlonlat 15 37 byradius 1 foo
     geosearch s fromlonlat 15 37 bybox x 1 km
     geosearch s fromlonlat 15 37 bybox 1 x km
     geosearch s fromlonlat 15 37 bybox 1 -1 km
     geosearch s fromlonlat 15 37 byradius 1 km count 0
     geosearch s fromlonlat 15 37 byradius 1 km count x
     geosearch s fromlonlat 15 37 byradius 1 km store d
     geosearch s fromlonlat 15 37 byradius 1 km storedist
     geosearch s fromlonlat 215 37 byradius 1 km
     set str v
     geosearch str fromlonlat 15 37 byradius 1 km
     geosearchstore d s fromlonlat 15 37 byradius 200 km
     zrange d 0 -1 withscores
     geosearchstore d s fromlonlat 15 37 byradius 200 km count 1 storedist
     zcard d
     geosearchstore d s fromlonlat 15 37 byradius 200 km withdist
     geosearchstore d s fromlonlat 100 37 byradius 200 km
     exists d
     geosearchstore str none fromlonlat 100 37 byradius 200 km
     exists str`,
  ),
  sequence(
    'GEORADIUS and GEORADIUSBYMEMBER',
    `${SICILY}
     georadius s 15 37 200 km asc
     georadius s 15 37 200 km withdist withcoord withhash desc count 1
     georadius s 15 37 200 km asc store d
     zrange d 0 -1 withscores
     georadius s 15 37 200 km storedist d count 1
     zcard d
     georadius s 15 37 200 km store d withdist
     georadius s 15 37 200
     georadius s x 37 200 km
     georadius s 15 37 200 km foo
     georadius s 15 37 200 km store
     georadius none 15 37 200 km
     georadius none 15 37 200 km store d
     exists d
     georadius_ro s 15 37 200 km asc
     georadius_ro s 15 37 200 km store d
     georadiusbymember s Palermo 200 km asc
     georadiusbymember s none 200 km
     georadiusbymember none x 200 foo
     georadiusbymember none x 200 foo store d
     georadiusbymember s Palermo 200 km store d
     zcard d
     georadiusbymember_ro s Palermo 200 km asc withdist
     georadiusbymember_ro s Palermo 200 km store d
     command getkeys georadius s 15 37 200 km store d
     command getkeys georadius s 15 37 200 km asc storedist d
     command getkeys georadius s 15 37 200 km`,
  ),
];
