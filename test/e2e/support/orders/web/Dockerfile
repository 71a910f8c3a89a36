FROM shoal-databases:1
COPY --chmod=755 rows /www/cgi-bin/
CMD ["httpd", "-f", "-p", "80", "-h", "/www"]
